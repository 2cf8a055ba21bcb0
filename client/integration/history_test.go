//go:build integration

package integration

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func TestHistoryComesInPages(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Fleet.Inbox, c.Knobs["groups.history"], c.Knobs["queue.bytes_max"] = 1, "room:*", "16KiB"
	})
	p := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{})
	var sent, got []string
	for i := range 20 {
		sent = append(sent, strconv.Itoa(i))
		if _, err := p.Send(t.Context(), publish.Message{Group: "room:7", Class: "stored", ID: sent[i], Data: strings.Repeat("x", 1000)}); err != nil {
			t.Fatal(err)
		}
	}
	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
	run(t, c)
	room, pages := c.Subscribe("room:7", client.SubscriptionOptions{}), 0
	for after, more := uint64(0), true; more; pages++ {
		page, err := room.History(t.Context(), after)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range page.Messages {
			got, after = append(got, m.ID), m.Seq
		}
		more = page.More
	}
	if !slices.Equal(got, sent) || pages < 5 {
		t.Errorf("%v in %d pages", got, pages)
	}
	_, err := c.Subscribe("staff", client.SubscriptionOptions{}).History(t.Context(), 0)
	if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.Code != "forbidden" {
		t.Errorf("a group outside groups.history: %v", err)
	}
}

// Without the prompt acknowledgement the client would wait for its heartbeat, ten minutes here.
func TestMessageWithAckTimeoutIsAcknowledgedAtOnce(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Fleet.Inbox, c.Knobs["heartbeat.ws.interval"], c.Knobs["heartbeat.ws.timeout"] = 1, "10m", "1h"
		c.Events.URL, c.Events.SecretFile = acceptingBackEnd(t), secretFile(t, "whsec_"+strings.Repeat("A", 32))
	})
	node := "http://" + n.PrivateAddr()
	run(t, client.New("http://"+n.Client()+"/connect?user=ann", client.Options{OnMessage: func(context.Context, client.Message) error { return nil }}))
	if _, err := publish.New([]string{node}, publish.Options{}).Send(t.Context(), publish.Message{User: "ann", Class: "stored", AckTimeout: time.Hour, Data: 1}); err != nil {
		t.Fatal(err)
	}
	until(t, "the acknowledgement", func() bool {
		waiting, err := backend.NewAPI(node, publish.Options{}).UserMessages(t.Context(), "ann", 0)
		return err == nil && len(waiting.Messages) == 0
	})
}

func acceptingBackEnd(t *testing.T) (url string) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(s.Close)
	return s.URL
}
