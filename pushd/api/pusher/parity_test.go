//go:build integration

package pusher_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// inBothProtocols runs one row of the table of behaviors. knobs is a list of NAME=VALUE.
func inBothProtocols(t *testing.T, behavior, knobs string, check func(*scene)) {
	values := map[string]string{}
	for knob := range strings.FieldsSeq(knobs) {
		name, value, _ := strings.Cut(knob, "=")
		values[name] = value
	}
	for _, p := range speakers() {
		t.Run(behavior+"/"+p.name, func(t *testing.T) {
			t.Parallel()
			check(newScene(t, p, values))
		})
	}
}

func TestBothProtocols(t *testing.T) {
	f := func(behavior, knobs string, check func(*scene)) { inBothProtocols(t, behavior, knobs, check) }
	f("limit of groups", "conn.groups_max=300 read.rate_max=5", allGroupsAtOnceButNoMore)
	f("limit of commands", "read.rate_max=2", floodIsClosed)
	f("limit of size", "read.message_bytes_max=1KiB", largeMessageIsClosed)
	f("limit of client messages", "client_publish.rate_max=1", fastPublisherIsRefused)
	f("limit of an application", "app.shop.conns_max=1", secondConnectionIsRefused)
	f("limit of an address", "conns.address_max=1", secondConnectionIsRefused)
	f("rights to a private group", "", privateGroupNeedsAuthorization)
	f("rights of a banned user", "", banClosesAndKeepsOut)
	f("rights of a removed member", "", removalKeepsOut)
	f("rights of an address", "conns.deny=192.0.2.1", func(s *scene) { s.want("the client is refused", s.open(shopOrigin) == nil) })
	f("origins", "", onlyListedOriginsConnect)
	f("webhook headers", "", webhookHasCustomHeaders)
	f("webhook retries", "", failedWebhookIsReportedAndRetried)
	f("instruments find a user", "", userIsFoundAndKicked)
	f("instruments trace a user", "", userIsTraced)
}

func allGroupsAtOnceButNoMore(s *scene) {
	c := s.open(shopOrigin)
	for i := range 300 {
		s.subscribe(c, fmt.Sprint("private-", i), true)
	}
	for range 300 {
		s.want("each group is joined", s.accepted(c))
	}
	s.want("a further group is refused", !s.joins(c, "private-more"))
}

func floodIsClosed(s *scene) {
	c := s.member()
	c.sendAtOnce(func(c *client) {
		for range 20 {
			s.subscribe(c, "private-same", true)
		}
	})
	s.closedFor(c, "read_rate")
}

func largeMessageIsClosed(s *scene) {
	c := s.member()
	s.publish(c, "presence-room", strings.Repeat("a", 2000))
	s.closedFor(c, "oversize")
}

func fastPublisherIsRefused(s *scene) {
	c := s.member()
	c.sendAtOnce(func(c *client) {
		for range 5 {
			s.publish(c, "presence-room", "typing")
		}
	})
	c.readUntil("client_publish.rate_max")
}

func secondConnectionIsRefused(s *scene) {
	s.member()
	s.want("the second connection is refused", s.open(shopOrigin) == nil)
}

func privateGroupNeedsAuthorization(s *scene) {
	c, reader := s.member(), s.member()
	s.want("the reader joins", s.joins(reader, "private-a"))
	s.subscribe(c, "private-a", false)
	s.want("the subscription is refused", !s.accepted(c))
	s.publish(c, "private-a", "forged")
	c.readUntil(s.refused)
	s.want("an authorized subscription succeeds", s.joins(c, "private-a"))
	s.publish(c, "private-a", "genuine")
	s.want("only a member publishes", !strings.Contains(reader.readUntil("genuine"), "forged"))
}

func banClosesAndKeepsOut(s *scene) {
	c := s.member()
	_, err := s.API.BarUser(s.t.Context(), "shop:7", time.Hour)
	s.want("the ban succeeds", err == nil)
	s.closedFor(c, "kicked")
	c = s.open(shopOrigin)
	s.want("the user stays out", c == nil || !s.joins(c, "presence-room"))
}

// A later token or signature admits the user again, so the connection must be older than the removal.
func removalKeepsOut(s *scene) {
	s.member()
	earlier := s.open(shopOrigin)
	_, err := s.API.RemoveMember(s.t.Context(), "shop:presence-room", "shop:7")
	s.want("the removal succeeds", err == nil)
	s.Eventually("the group is empty", func(stats *pushdapi.Stats) bool { return stats.Groups == 0 })
	s.want("the user stays out", !s.joins(earlier, "presence-room"))
}

func onlyListedOriginsConnect(s *scene) {
	for _, origin := range []string{shopOrigin, "capacitor://localhost"} {
		s.want(origin+" connects", s.open(origin) != nil)
	}
	for _, origin := range []string{"null", "http://eu.shop.example", "https://othershop.example", shopOrigin + ".test", shopOrigin + ":8443"} {
		s.want(origin+" is refused", s.open(origin) == nil)
	}
}

func webhookHasCustomHeaders(s *scene) {
	s.member()
	s.awaitHook("sesame{*occupied*presence-room*")
}

func failedWebhookIsReportedAndRetried(s *scene) {
	s.respondWith(http.StatusServiceUnavailable)
	s.member()
	s.Eventually("the node reports the back end", func(stats *pushdapi.Stats) bool {
		queues := []*pushdapi.Events{stats.Events, stats.Apps[0].Webhooks}
		return slices.ContainsFunc(queues, func(q *pushdapi.Events) bool { return q != nil && q.Queued > 0 && strings.Contains(q.Failing, "503") })
	})
	s.respondWith(http.StatusOK)
	s.awaitHook("*occupied*presence-room*")
}

func userIsFoundAndKicked(s *scene) {
	c := s.member()
	eventually(s.t, "the user is found", func() bool {
		user, err := s.API.User(s.t.Context(), "shop:7")
		return err == nil && len(user.Sessions) == 1 && user.Sessions[0].User == "shop:7"
	})
	_, err := s.API.KickUser(s.t.Context(), "shop:7")
	s.want("the kick succeeds", err == nil)
	s.closedFor(c, "kicked")
}

// userIsTraced needs a write to a connection from before the trace, and to a later connection.
func userIsTraced(s *scene) {
	s.member()
	var traced atomic.Int64
	conns := map[string]bool{}
	go s.API.Trace(s.t.Context(), "shop:7", func(e pushdapi.TraceEvent) error {
		if e.Event == "write" {
			conns[e.Conn] = true
			traced.Store(int64(len(conns)))
		}
		if len(conns) == 2 {
			return io.EOF
		}
		return nil
	})
	await := func(n int64) {
		eventually(s.t, "a write is traced", func() bool {
			s.trigger("presence-room", "e", "1")
			return traced.Load() == n
		})
	}
	await(1)
	s.member()
	await(2)
}
