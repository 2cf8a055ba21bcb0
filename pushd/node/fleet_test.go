//go:build integration

package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// fleetOf starts nodes that follow one keeper, and returns when they are linked.
func fleetOf(t *testing.T, names ...string) (nodes []*testnode.Node) {
	keepers := testkeeper.Start(t, 1, nil)
	for _, name := range names {
		nodes = append(nodes, testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
			c.Knobs["publish.wait"], c.Presence = "10s", []string{"presence:*"}
		}))
	}
	for _, n := range nodes {
		waitFor(t, n.Name()+" is linked with all others", func() bool { return linked(n) == len(names)-1 })
	}
	return nodes
}

// linked is how many other nodes answer one.
func linked(n *testnode.Node) (up int) {
	for _, l := range n.Stats().Links {
		if !l.Silent {
			up++
		}
	}
	return up
}

// A message reaches whom it is for wherever he is, and the answer counts all of them.
func TestSendReachesAllNodes(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	a, b, c := nodes[0], nodes[1], nodes[2]
	none := pushdapi.Result{Absent: 1}
	expectSend(t, a, pushdapi.Send{User: "u"}, none)
	on := []*reader{read(t, b, "user=u&group=g", 0)}
	expectSend(t, a, pushdapi.Send{User: "u"}, pushdapi.Result{Delivered: 1})
	on = append(on, read(t, c, "user=u&group=g", 0))
	waitFor(t, "all know of the second device", func() bool {
		for _, n := range nodes {
			if r, err := n.API.Send(t.Context(), pushdapi.Send{User: "u", Data: []byte("0")}); err != nil || r.Delivered != 2 {
				return false
			}
			if r, err := n.API.Send(t.Context(), pushdapi.Send{Group: "g", Data: []byte("0")}); err != nil || r.Delivered != 2 {
				return false
			}
		}
		return true
	})
	for _, n := range nodes {
		expectSend(t, n, pushdapi.Send{User: "u", ID: "order-" + n.Name()}, pushdapi.Result{Delivered: 2})
		expectSend(t, n, pushdapi.Send{Users: []string{"u", "v"}}, pushdapi.Result{Delivered: 2, Absent: 1})
		expectSend(t, n, pushdapi.Send{Group: "g"}, pushdapi.Result{Delivered: 2})
		expectSend(t, n, pushdapi.Send{Group: "h"}, pushdapi.Result{})
	}
	expectSend(t, b, pushdapi.Send{User: "u", ID: "order-a"}, pushdapi.Result{Dropped: map[string]uint64{"duplicate": 1}})
	if r, err := a.API.SendHere(t.Context(), pushdapi.Send{User: "u", Data: []byte("0")}); err != nil || r.Absent != 1 || r.Delivered != 0 {
		t.Errorf("for this node alone: %+v, %v", r, err)
	}
	if r, err := a.API.Broadcast(t.Context(), pushdapi.Send{Data: []byte(`"all"`)}); err != nil || r.Delivered != 2 {
		t.Errorf("broadcast: %+v, %v", r, err)
	}
	lines := a.API.Publish(t.Context(), false, nil)
	for i := range 1000 {
		if err := lines.Send(&pushdapi.Send{User: "u", Data: fmt.Appendf(nil, `"line %d"`, i)}); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := lines.Close(); err != nil || got.Delivered != 2000 {
		t.Errorf("publish: %+v, %v", got, err)
	}
	for _, r := range on {
		for !strings.Contains(r.body.Text(), `"data":"all"`) && r.body.Scan() {
		}
		for i := range 1000 {
			r.next(fmt.Sprintf(`"line %d"`, i))
		}
		r.conn.Close()
	}
	waitFor(t, "they have left", func() bool { return b.Stats().Users+c.Stats().Users == 0 })
	for _, n := range nodes {
		expectSend(t, n, pushdapi.Send{User: "u"}, none)
	}
}

// The message is published on another node, when the client's own node has no member of the group left.
func TestMissedMessageOfAnEmptyGroupIsReplayed(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b")
	a, b := nodes[0], nodes[1]
	read(t, a, "user=v&group=room", 0)
	c := read(t, b, "user=u&group=room&resume=1", 0)
	last := "&resume=1&last=" + c.pos()
	c.leave(b)
	expectSend(t, a, pushdapi.Send{Group: "room"}, pushdapi.Result{Delivered: 1})
	read(t, b, "user=u&group=room"+last, 0).next(`"data":"paid"`)
}

// A node that has lost its keepers, and nothing else, still gets what is for its users.
func TestWhoAnswersStaysInTheFleet(t *testing.T) {
	t.Parallel()
	keeper := testkeeper.Start(t, 1, func(_ int, c *testkeeper.Config) { c.Timing.Lease = 2 * time.Second }).Addresses()[0]
	wire := testnode.NewWire(t, strings.TrimPrefix(keeper, "http://"), nil)
	start := func(name, keeper string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, []string{keeper}, "127.0.0.1:0"
		})
	}
	a, b, c := start("a", keeper), start("b", wire.Addr().String()), start("c", wire.Addr().String())
	waitFor(t, "all are linked", func() bool { return linked(a) == 2 })
	read(t, b, "user=u", 0)
	wire.Lead("")
	b.Eventually("it has lost them", func(s *pushdapi.Stats) bool { return !s.Follow.Connected })
	c.Stop()
	a.Eventually("who is silent too is given up", func(s *pushdapi.Stats) bool { return len(s.Links) < 2 })
	for end := time.Now().Add(time.Second); time.Now().Before(end) && !t.Failed(); { // the lease of b ends about then
		expectSend(t, a, pushdapi.Send{User: "u"}, pushdapi.Result{Delivered: 1})
		<-time.After(50 * time.Millisecond)
	}
	b.Stop()
	a.Eventually("and so is the other", func(s *pushdapi.Stats) bool { return len(s.Links) == 0 })
}

func TestPresenceCoversTheFleet(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	enter := func(node int, user string) *reader { return read(t, nodes[node], "user="+user+"&group=presence:1", 0) }
	const join, leave = `"type":"join","group":"presence:1","user":`, `"type":"leave","group":"presence:1","user":`
	ann := enter(0, "ann")
	ann.next(join + `"ann"`)
	tab := enter(0, "bob")
	ann.next(join + `"bob"`)
	enter(1, "bob")
	cy := enter(2, "cy")
	ann.next(join + `"cy"`)
	tab.conn.Close() // bob stays through the other node
	nodes[0].Eventually("the tab has gone", func(s *pushdapi.Stats) bool { return s.Users == 1 })
	cy.conn.Close()
	ann.next(leave + `"cy"`)
	nodes[1].Stop()
	ann.next(leave + `"bob"`)
}

func TestRetryIsDroppedAfterTheUserHasMoved(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	waitFor(t, "the nodes agree on the owners", func() bool {
		return !slices.ContainsFunc(nodes, func(n *testnode.Node) bool {
			p := n.Stats().Partitions
			return p.Flooded+p.Moving > 0 || p.Owned > p.Total/2
		})
	})
	first := read(t, nodes[0], "user=u", 0)
	expectSend(t, nodes[2], pushdapi.Send{User: "u", ID: "order-9"}, pushdapi.Result{Delivered: 1})
	first.leave(nodes[0])
	read(t, nodes[1], "user=u", 0)
	expectSend(t, nodes[1], pushdapi.Send{User: "u", ID: "order-9"}, pushdapi.Result{Dropped: map[string]uint64{"duplicate": 1}})
}

// A message that a stopping node accepts must arrive; later ones must be refused.
func TestStoppingNodeLosesNoAcceptedMessage(t *testing.T) {
	t.Parallel()
	nodes := fleetOf(t, "a", "b", "c")
	a, b := nodes[0], nodes[1]
	r := read(t, b, "user=u", 0)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	for i := 0; ; i++ {
		if i == 10 {
			stopping.Go(a.Stop)
		}
		got, err := a.API.Send(t.Context(), pushdapi.Send{User: "u", Data: fmt.Append(nil, i)})
		if err != nil {
			break
		}
		if got.Delivered != 1 || len(got.Dropped) > 0 {
			t.Fatalf("message %d: %+v", i, got)
		}
		r.next(fmt.Sprintf(`"data":%d}`, i))
	}
	stopping.Wait()
	b.Eventually("the stopped node is not reported as silent", func(s *pushdapi.Stats) bool {
		if slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Silent }) {
			t.Errorf("links: %+v", s.Links)
		}
		return len(s.Links) == 1
	})
}

func TestNewNodeReportsNoSuccessBeforeItKnowsTheFleet(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
			c.Knobs["publish.wait"] = "10s"
		})
	}
	old := start("old")
	connected(t, old, keepers.Client())
	waitFor(t, "the first node knows that it is alone", func() bool {
		r, err := old.API.Send(t.Context(), pushdapi.Send{User: "u", Data: []byte("0")})
		return err == nil && r.Absent == 1
	})
	client := read(t, old, "user=u&resume=1", 0)
	keepers.Stop(0)
	joining := start("new")
	expectSend(t, joining, pushdapi.Send{User: "u"}, pushdapi.Result{Dropped: map[string]uint64{"unreachable": 1}})
	cannotJoin := func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == pushdapi.ProblemCannotJoin && p.NotReady })
	}
	joining.Eventually("the new node is not ready", cannotJoin)
	keepers.Run(0)
	client.afterGap()
	joining.Eventually("the new node is ready", func(s *pushdapi.Stats) bool { return !cannotJoin(s) })
}

func TestNewNodeDoesNotAssumeThatTheFleetHasNoStore(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
		})
	}
	connected(t, start("store", 1), keepers.Client())
	keepers.Stop(0)
	joining := start("new", 0)
	stored := pushdapi.Send{User: "u", Class: "stored", ID: "1", Data: []byte("0")}
	r, err := joining.API.Send(t.Context(), stored)
	if refusal, ok := errors.AsType[*pushdapi.Error](err); !ok || refusal.Code != "store" {
		t.Fatalf("the result is %+v, %v; want the error store", r, err)
	}
	keepers.Run(0)
	waitFor(t, "a retry is stored", func() bool {
		r, err := joining.API.Send(t.Context(), stored)
		if err == nil && r.Stored != 1 {
			t.Fatalf("the message was accepted, but not stored: %+v", r)
		}
		return err == nil
	})
}
