//go:build integration

package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

type unackedEvent struct {
	Type, User, ID string
	Unacked        uint64
	Data           json.RawMessage
}

// unackedBackEnd answers all webhooks with a status, and passes on their unacked events.
func unackedBackEnd(t *testing.T, status int) (configure func(*testnode.Config), events chan unackedEvent) {
	events = make(chan unackedEvent, 1000)
	back := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in struct {
			Data struct{ Events []unackedEvent }
		}
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			return // the node has stopped
		}
		answer := http.StatusOK
		for _, e := range in.Data.Events {
			if e.Type == "unacked" {
				answer = status
				events <- e
			}
		}
		w.WriteHeader(answer)
	}))
	t.Cleanup(back.Close)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return func(c *testnode.Config) { c.Events.URL, c.Events.SecretFile = back.URL, secret }, events
}

func sendWithAckTimeout(t *testing.T, n *testnode.Node, user string, timeout time.Duration) (seq uint64) {
	waitFor(t, "the store takes the message", func() bool {
		got, err := n.API.Send(t.Context(), pushdapi.Send{User: user, ID: "to " + user, Class: "stored", AckTimeout: pushdapi.Duration(timeout), Data: []byte(`"hi"`)})
		seq = got.Seq
		return err == nil && seq != 0
	})
	return seq
}

func nextUnacked(t *testing.T, events chan unackedEvent, user string, seq uint64) {
	t.Helper()
	select {
	case e := <-events:
		if got, want := fmt.Sprintf("%s %s %d %s", e.User, e.ID, e.Unacked, e.Data), fmt.Sprintf(`%s to %[1]s %d "hi"`, user, seq); got != want {
			t.Errorf("the event is %s, want %s", got, want)
		}
	case <-time.After(2 * time.Minute):
		t.Fatal("no event")
	}
}

func TestOnlyUnacknowledgedMessagesAreReported(t *testing.T) {
	t.Parallel()
	webhook, events := unackedBackEnd(t, http.StatusOK)
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); webhook(c) })
	sendWithAckTimeout(t, n, "ann", 8*time.Second)
	c := read(t, n, "user=ann&resume=1", 0)
	c.next("hi")
	read(t, n, "user=ann&resume=1&last="+c.pos(), 0) // a position acknowledges
	nextUnacked(t, events, "bob", sendWithAckTimeout(t, n, "bob", 9*time.Second))
	if len(events) > 0 {
		t.Errorf("a further event: %+v", <-events)
	}
}

// The node that has accepted the message, and has the event in its queue, is gone.
func TestUnackedEventOutlivesItsNode(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, more func(*testnode.Config)) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
			more(c)
		})
	}
	failing, refused := unackedBackEnd(t, http.StatusServiceUnavailable)
	working, events := unackedBackEnd(t, http.StatusOK)
	start("store", withInbox)
	first := start("first", failing)
	seq := sendWithAckTimeout(t, first, "ann", time.Second)
	nextUnacked(t, refused, "ann", seq)
	first.Stop()
	start("second", working)
	nextUnacked(t, events, "ann", seq)
}

func TestAckTimeoutIsRefusedWhereItCannotWork(t *testing.T) {
	webhook, _ := unackedBackEnd(t, http.StatusOK)
	noStore, noWebhook := testnode.Start(t, webhook), testnode.Start(t, withInbox)
	for want, c := range map[string]struct {
		n *testnode.Node
		m pushdapi.Send
	}{
		"--inbox":      {noStore, pushdapi.Send{User: "ann", Class: "stored"}},
		"--events-url": {noWebhook, pushdapi.Send{Users: []string{"ann"}, Class: "stored"}},
		`"stored"`:     {noStore, pushdapi.Send{User: "ann"}},
		"to users":     {noStore, pushdapi.Send{Group: "g", Class: "stored"}},
	} {
		c.m.Data, c.m.AckTimeout = []byte("1"), pushdapi.Duration(time.Minute)
		if _, err := c.n.API.Send(t.Context(), c.m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want an error with %s", c.m, err, want)
		}
	}
}

// A restore gives new positions to the messages in the backup and to those that came after it.
func TestUnackedEventsOutliveARestore(t *testing.T) {
	t.Parallel()
	webhook, events := unackedBackEnd(t, http.StatusOK)
	n := testnode.Start(t, func(c *testnode.Config) { withInbox(c); webhook(c) })
	sendWithAckTimeout(t, n, "ann", 5*time.Second)
	file := backUp(t, n)
	old := sendWithAckTimeout(t, n, "bob", 5*time.Second)
	restore(t, n, file)
	for reported := map[string]bool{}; len(reported) < 2; {
		select {
		case e := <-events:
			if e.Unacked > old {
				reported[e.User] = true
			}
		case <-time.After(2 * time.Minute):
			t.Fatalf("events only for %v", reported)
		}
	}
}
