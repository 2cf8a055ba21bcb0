//go:build integration

package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// A gateway gets stored messages from a forwarder, also those that are stored right after a
// login or a follow.
func TestGatewayIsFedByAStoreNode(t *testing.T) {
	t.Parallel()
	for name, copies := range map[string]int{"one replica": 1, "three replicas": 3, "external NATS": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			keepers, url := testkeeper.Start(t, 1, nil), ""
			if copies == 0 {
				copies, url = 1, testnode.StartNATS(t).URL
			}
			start := func(name string, inbox int) *testnode.Node {
				return testnode.Start(t, func(c *testnode.Config) {
					c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox, c.Fleet.NATS = name, keepers.Addresses(), "127.0.0.1:0", inbox, url
				})
			}
			for i := range copies {
				start(fmt.Sprint("store", i), copies)
			}
			writer, gateway := start("writer", 0), start("gateway", 0)
			for _, n := range []*testnode.Node{writer, gateway} {
				waitFor(t, "a forwarder", func() bool { s := n.Stats().Inbox; return s != nil && s.Forwarder != "" })
			}
			waitFor(t, "the store has a leader", func() bool {
				got, err := writer.API.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
				return err == nil && got.Stored == 1
			})
			for i := range 5 {
				user, before, after, named := fmt.Sprint("u", i), fmt.Sprint("before", i), fmt.Sprint("after", i), fmt.Sprint("named", i)
				follow := func(group string) {
					if status, got := follows(t, writer, "PUT", user+"/groups/"+group); status != http.StatusOK {
						t.Fatalf("PUT answers %d %s", status, got)
					}
				}
				follow(before)
				c := read(t, gateway, "user="+user+"&group="+named, 0)
				follow(after)
				for _, group := range []string{after, before, named} {
					storeToGroup(t, writer, group, "to "+group)
					c.nextMessage("to " + group)
				}
				store(t, writer, user, "to the user")
				c.nextMessage("to the user")
			}
			if _, got := follows(t, writer, "GET", "u0/groups"); got != "after0 before0" {
				t.Errorf("a gateway without the user lists %q", got)
			}
		})
	}
}

// nextMessage is next without the gaps, which a busy machine may cause by delaying a follow.
func (r *reader) nextMessage(want string) {
	r.t.Helper()
	for r.next("{"); strings.Contains(r.body.Text(), `"type":"gap"`) || r.atPing(); {
		r.next("{")
	}
	if !strings.Contains(r.body.Text(), want) {
		r.t.Fatalf("line %q, want %s", r.body.Text(), want)
	}
}

func TestGatewayFailsOverToALaterStoreNode(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
		})
	}
	gateway, first := start("gateway", 0), start("store0", 3)
	gateway.Eventually("it knows of a store", func(s *pushdapi.Stats) bool { return s.Inbox != nil })
	start("store1", 3)
	start("store2", 3)
	stores := func() bool {
		got, err := gateway.API.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
		return err == nil && got.Stored == 1
	}
	waitFor(t, "the gateway stores", stores)
	first.Stop()
	waitFor(t, "the gateway stores through another node", stores)
}
