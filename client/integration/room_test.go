//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A private room keeps its members and its messages across a cut connection.
func TestRoom(t *testing.T) {
	const secret, group = "a secret of this test, long enough", "room:7"
	n := testnode.Start(t, func(c *testnode.Config) {
		c.Auth, c.JWT.HS256SecretFile, c.Presence = "jwt", secretFile(t, secret), []string{"room:*"}
	})
	p := publish.New([]string{"http://" + n.PrivateAddr()}, publish.Options{})
	send := func(m publish.Message) {
		t.Helper()
		if _, err := p.Send(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	type guest struct {
		*client.Client
		room    *client.Subscription
		members atomic.Value
		recorder
	}
	enter := func(user, at string, mayPublish bool) *guest {
		g := &guest{Client: connect(t, "http://"+at+"/connect", client.Options{Token: func(context.Context) (string, error) {
			return backend.SignToken([]byte(secret), backend.Claims{User: user, TTL: time.Hour, Info: len(user)})
		}})}
		o := g.options("")
		note := o.OnMessage
		o.OnGap = nil
		o.OnMessage = func(ctx context.Context, m client.Message) error {
			return note(ctx, client.Message{Data: fmt.Appendf(nil, "%s %s %v %s", m.Event, m.From, m.Retained, m.Data)})
		}
		o.OnMembers = func(_ context.Context, m client.Members) error {
			g.members.Store(fmt.Sprintf("%s", m.List))
			return nil
		}
		o.Token = func(context.Context) (string, error) {
			return backend.SignSubscriptionToken([]byte(secret), backend.SubscriptionClaims{User: user, Group: group, Publish: mayPublish})
		}
		g.room = g.Subscribe(group, o)
		return g
	}
	send(publish.Message{Groups: []string{group, "other"}, Event: "topic", Retain: true, Data: 0})
	wire := testnode.NewWire(t, n.Client(), nil)
	ann, bo := enter("ann", wire.Addr().String(), false), enter("bo", n.Client(), true)
	until(t, "both are listed", func() bool {
		return ann.members.Load() == "[{ann 3} {bo 2}]" && bo.members.Load() == ann.members.Load()
	})
	if err := bo.room.Publish(t.Context(), "said", 1); err != nil {
		t.Fatal(err)
	}
	if refusal, _ := errors.AsType[*client.Error](ann.room.Publish(t.Context(), "said", 0)); refusal == nil || refusal.Code != "forbidden" {
		t.Errorf("publishing without the right: %v", refusal)
	}
	until(t, "ann has the message", func() bool { return len(ann.all()) == 2 })
	before := ann.ID()
	wire.Lead("")
	send(publish.Message{Group: group, Except: before, Data: 2})
	send(publish.Message{Group: group, Data: 3})
	enter("c", n.Client(), false)
	wire.Lead(n.Client())
	until(t, "ann is back", func() bool {
		return ann.members.Load() == "[{ann 3} {bo 2} {c 1}]" && slices.Contains(ann.all(), "  false 3") && len(bo.all()) >= 3
	})
	same(t, ann.all(), "topic  true 0", "said bo false 1", "  false 3")
	same(t, bo.all(), "topic  true 0", "  false 2", "  false 3")
}
