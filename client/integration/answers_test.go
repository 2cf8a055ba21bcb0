//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// forgetful loses the response to every other request.
type forgetful struct{ requests atomic.Int32 }

func (f *forgetful) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil || f.requests.Add(1)%2 == 0 {
		return response, err
	}
	_, _ = io.Copy(io.Discard, response.Body)
	return nil, errors.Join(io.ErrUnexpectedEOF, response.Body.Close())
}

func (c *calls) ofAnswers() client.SubscriptionOptions {
	last := ""
	return c.handlers(client.SubscriptionOptions{OnAnswer: func(_ context.Context, a client.Answer) error {
		text := fmt.Sprint(a.Text, " ", a.Done, " ", a.Incomplete)
		if text == last { // another subscription has asked for it
			return nil
		}
		last = text
		return c.add(text)
	}})
}

func TestAStreamedAnswerSurvivesRetries(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Knobs["message.bytes_max"] = "1KiB" })
	p := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{Transport: new(forgetful)})
	subscribe := func(c *client.Client) *calls {
		seen := new(calls)
		if err := c.Subscribe("room", seen.ofAnswers()).Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		return seen
	}
	connect := func() *client.Client {
		c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
		run(t, c)
		return c
	}
	first := connect()
	early := subscribe(first)
	answer := p.Answer(publish.Message{Group: "room", ID: "a1"})
	for _, text := range []string{"ha", "ha\xc3"} { // half a character
		if err := answer.Append(t.Context(), text); err != nil {
			t.Fatal(err)
		}
	}
	early.expect(t, "ha false false", "haha false false")
	late, sharing := subscribe(connect()), subscribe(first)
	sharing.expect(t, "haha false false")
	_ = answer.Append(t.Context(), "\xbc")
	_ = answer.Append(t.Context(), strings.Repeat("x", 1020))
	if _, err := answer.Done(t.Context()); err == nil || !strings.Contains(err.Error(), "oversize") {
		t.Errorf("a text beyond the limit gives %v", err)
	}
	for _, seen := range []*calls{late, sharing} {
		seen.expect(t, "haha false false", "hahaü false false", "hahaü true true", "a1")
	}
}

func TestACancelledAnswerEndsAsIncomplete(t *testing.T) {
	n := testnode.Start(t, func(*testnode.Config) {})
	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
	run(t, c)
	var seen calls
	if err := c.Subscribe("room", seen.ofAnswers()).Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	answer := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{}).Answer(publish.Message{Group: "room"})
	if err := answer.Append(t.Context(), "half"); err != nil {
		t.Fatal(err)
	}
	seen.expect(t, "half false false")
	if _, err := answer.Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	seen.expect(t, "half false false", "half true true", answer.ID())
}

func TestABackEndReadsUsers(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Fleet.Inbox = 1 })
	p, api := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{}), backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{})
	for _, id := range []string{"a", "b", "c"} {
		if _, err := p.Send(t.Context(), publish.Message{User: "bob", Class: "stored", ID: id, Data: 0}); err != nil {
			t.Fatal(err)
		}
	}
	newest, err := api.UserMessagesBefore(t.Context(), "bob", 0, 2)
	if err != nil || len(newest.Messages) != 2 || newest.Messages[0].ID != "b" || newest.Messages[1].ID != "c" || !newest.More {
		t.Fatalf("the newest are %+v, %v", newest, err)
	}
	older, err := api.UserMessagesBefore(t.Context(), "bob", newest.Messages[0].Seq, 2)
	if err != nil || len(older.Messages) != 1 || older.Messages[0].ID != "a" || older.More {
		t.Errorf("the older ones are %+v, %v", older, err)
	}

	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
	run(t, c)
	if err := c.Subscribe("room", client.SubscriptionOptions{}).Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	if online, err := api.Online(t.Context(), "bob", "ann"); err != nil || !slices.Equal(online.Users, []string{"ann"}) {
		t.Errorf("online are %+v, %v", online, err)
	}
}

func TestABackEndReadsGroups(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.Knobs["groups.history"] = "room" })
	api := backend.NewAPI("http://"+n.PrivateAddr(), publish.Options{})
	if last, err := api.LastValue(t.Context(), "room"); last != nil || err != nil {
		t.Errorf("a new group has %+v, %v", last, err)
	}
	c := client.New("http://"+n.Client()+"/connect?user=ann", client.Options{})
	run(t, c)
	_, sendErr := api.Broadcast(t.Context(), publish.Message{Group: "room", Data: 7, Retain: true})
	joinErr := c.Subscribe("room", client.SubscriptionOptions{}).Ready(t.Context())
	last, lastErr := api.LastValue(t.Context(), "room")
	groups, listErr := api.Groups(t.Context(), "ro", "")
	policy, policyErr := api.Policy(t.Context(), "room")
	if err := errors.Join(sendErr, joinErr, lastErr, listErr, policyErr); err != nil {
		t.Fatal(err)
	}
	if string(last.Data) != "7" || len(groups.Groups) != 1 || groups.Groups[0].Connections != 1 || !policy.History || policy.MessagesMax != 100 {
		t.Errorf("got %+v, %+v and %+v", last, groups, policy)
	}
}
