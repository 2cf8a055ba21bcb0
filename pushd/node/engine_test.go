//go:build integration

package node_test

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// reach waits until each node reaches all others, by its engine.
func reach(t *testing.T, nodes ...*testnode.Node) {
	t.Helper()
	var names []string
	heard := map[string]*nats.Subscription{}
	for _, n := range nodes {
		waitFor(t, "the engine is open", func() bool { return n.Engine() != nil })
		c, err := n.Engine().Local()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		name := n.Name()
		names = append(names, name)
		if heard[name], err = c.SubscribeSync("test." + name); err == nil {
			err = c.Flush()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(names)
	for _, n := range nodes {
		var peers []keeperapi.Peer
		waitFor(t, n.Name()+" knows all others", func() bool {
			got := []string{n.Name()}
			peers, _ = n.Engine().Peers()
			for _, p := range peers {
				if p.Address != "" { // a node joins before its engine listens
					got = append(got, p.ID)
				}
			}
			slices.Sort(got)
			return slices.Equal(got, names)
		})
		for _, p := range peers {
			c, err := n.Engine().Dial(p)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			waitFor(t, n.Name()+" reaches "+p.ID+" at "+p.Address, func() bool { return c.Publish("test."+p.ID, []byte(n.Name())) == nil && c.Flush() == nil })
			if m, err := heard[p.ID].NextMsg(time.Minute); err != nil || string(m.Data) != n.Name() {
				t.Fatalf("%s hears %v, %v", p.ID, m, err)
			}
		}
	}
}

func TestNodesFindEachOther(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 3, nil)
	dirs := map[string]string{}
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen = name, keepers.Addresses(), "127.0.0.1:0"
			if dirs[name] != "" {
				c.StateDir = dirs[name]
			}
			dirs[name] = c.StateDir
		})
	}
	a := start("a")
	connected(t, a, keepers.Client())
	if a.Engine() != nil {
		t.Error("a node that is alone has an engine")
	}
	b, c := start("b"), start("c")
	reach(t, a, b, c)
	wantMetrics(t, a, "pushd_engine_peers 2", "pushd_engine_slow_consumers_total 0")

	keepers.Stop(keepers.Leader())
	d := start("d")
	reach(t, a, b, c, d)
	for i := range keepers.Configs {
		if keepers.Member(i) != nil {
			keepers.Stop(i)
		}
	}
	b.Stop()
	reach(t, a, start("b"), c, d)
}

// TestThreeNodesKeepMessages together, also those that one of them has kept alone;
// others reach them.
func TestThreeNodesKeepMessages(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	dir := t.TempDir()
	start := func(name string, inbox int) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox = name, keepers.Addresses(), "127.0.0.1:0", inbox
			if name == "a" {
				c.StateDir = dir
			}
		})
	}
	last := func(n *testnode.Node) uint64 { // of the messages that it reaches
		e := n.Engine()
		if e == nil { // it opens anew when the three have found each other
			return 0
		}
		c, err := e.Store()
		if err != nil {
			return 0
		}
		defer c.Close()
		js, err := jetstream.New(c)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s, err := js.Stream(ctx, "PUSH")
		if err != nil {
			return 0
		}
		return s.CachedInfo().State.LastSeq
	}
	store := func(n *testnode.Node) {
		t.Helper()
		waitFor(t, n.Name()+" stores a message", func() bool {
			r, err := n.API.Send(t.Context(), pushdapi.Send{User: "ann", Class: "stored", Data: []byte("1")})
			return err == nil && r.Stored == 1
		})
	}
	a := start("a", 1)
	store(a)
	store(a)
	had := last(a)
	a.Stop()
	nodes := []*testnode.Node{start("a", 3), start("b", 3), start("c", 3), start("d", 0)}
	for _, n := range nodes {
		waitFor(t, n.Name()+" reaches what was stored", func() bool { return last(n) >= had && n.Engine().Copies() == 3 })
	}
	store(nodes[3])
	waitFor(t, "it is behind the others", func() bool { return last(nodes[0]) > had })
}

// TestReplicaPortTakenBeforeTheStoreOpens keeps the store of one node from opening, so that the
// port which the node has announced is free for another process.
func TestReplicaPortTakenBeforeTheStoreOpens(t *testing.T) {
	t.Parallel()
	keepers, dir := testkeeper.Start(t, 1, nil), t.TempDir()
	a := fleetMember(t, keepers, "a", 3, func(c *testnode.Config) { c.StateDir = dir })
	fleetMember(t, keepers, "b", 3)
	fleetMember(t, keepers, "c", 3)
	waitFor(t, "the store works", func() bool { return sendStored(t, a, "first") == nil })
	a.Stop()
	obstacle := filepath.Join(dir, "inbox", "together", "wipe.json")
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	a = fleetMember(t, keepers, "a", 3, func(c *testnode.Config) { c.StateDir = dir })
	announced := func() string {
		var saved struct{ Copies string }
		text, _ := os.ReadFile(filepath.Join(dir, "fleet.json"))
		_ = json.Unmarshal(text, &saved)
		return saved.Copies
	}
	wantProblem(t, a, pushdapi.ProblemCannotJoin, "is a directory", false)
	var taken string
	waitFor(t, "the announced port is free", func() bool {
		if taken = announced(); taken == "" {
			return false
		}
		l, err := net.Listen("tcp", taken)
		if err == nil {
			t.Cleanup(func() { l.Close() })
		}
		return err == nil
	})
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the node opens its store on another port", func() bool {
		e := a.Engine()
		return e != nil && e.Copies() == 3 && announced() != taken
	})
	waitFor(t, "a message is stored", func() bool {
		r, err := a.API.Send(t.Context(), pushdapi.Send{User: "ann", Class: "stored", Data: []byte("1")})
		return err == nil && r.Stored == 1
	})
}
