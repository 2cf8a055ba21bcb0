//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/node"
)

// TestTwoNodesShareNothing has two nodes in this process, each with clients of
// the same names.
func TestTwoNodesShareNothing(t *testing.T) {
	t.Parallel()
	start := func(name string) *testnode.Node {
		return testnode.Start(t, func(c *config.Config) { c.NodeName = name })
	}
	a, b := start("a"), start("b")
	ctx := context.Background()
	ha := startHerd(t, a.Client(), swarm.Options{Conns: 40, Protos: evenly(push.ProtoSSE), Query: "group=g"})
	hb := startHerd(t, b.Client(), swarm.Options{Conns: 10, Query: "group=g"})

	for i := range 40 {
		if r, err := a.API.Send(ctx, numbered(fmt.Sprint("u-", i), 1)); err != nil || r.Delivered != 1 {
			t.Fatalf("send on a: %+v, %v", r, err)
		}
	}
	if r, err := b.API.Send(ctx, numbered("u-39", 1)); err != nil || r.Delivered != 0 || r.Absent != 1 {
		t.Errorf("b delivers to a user of a: %+v, %v", r, err)
	}
	if r, err := a.API.Broadcast(ctx, pushdapi.Send{Group: "g", Data: []byte(`{"n":2}`)}); err != nil || r.Delivered != 40 {
		t.Errorf("broadcast on a: %+v, %v; want 40", r, err)
	}
	eventually(t, "a's clients have both messages", func() bool { return ha.Received() == 80 })
	if got := hb.Received(); got != 0 {
		t.Errorf("b's clients got %d messages", got)
	}

	if _, err := a.API.SetKnob(ctx, "queue.messages_max", pushdapi.KnobSet{Value: "77"}); err != nil {
		t.Fatal(err)
	}
	if k, err := b.API.Knob(ctx, "queue.messages_max"); err != nil || k.Value != "1024" {
		t.Errorf("a knob of a is %+v on b, %v", k, err)
	}
	wantStats := func(n *testnode.Node, name string, conns int64, delivered uint64, revision uint64) {
		t.Helper()
		n.Eventually("counts settle", func(s *pushdapi.Stats) bool { return s.Totals.Delivered == delivered })
		s := n.Stats()
		if s.Node != name || s.Connections.Total != conns || s.Users != conns || s.Totals.Accepted != uint64(conns) || s.KnobRevision != revision {
			t.Errorf("stats of %s: %+v", name, *s)
		}
	}
	base, err := b.API.Stats(ctx)
	if err != nil {
		t.Fatal(err)
	}
	wantStats(a, "a", 40, 80, base.KnobRevision+1)
	wantStats(b, "b", 10, 0, base.KnobRevision)
	wantMetric(t, a.Node, `pushd_connections{proto="sse"} 40`)
	wantMetric(t, b.Node, `pushd_connections{proto="sse"} 0`)

	a.Stop()
	if r, err := b.API.Broadcast(ctx, pushdapi.Send{Data: []byte(`{"n":3}`)}); err != nil || r.Delivered != 10 {
		t.Errorf("after a stopped, broadcast on b: %+v, %v; want 10", r, err)
	}
	eventually(t, "b's clients have it", func() bool { return hb.Received() == 10 })
	if c := hb.Snapshot(); c.Open != 10 || c.Lost != 0 {
		t.Errorf("b's clients: %+v", c)
	}
}

// wantMetric waits until a page of metrics says so: it may lack a loop that was
// slow.
func wantMetric(t *testing.T, n *node.Node, want string) {
	t.Helper()
	var body []byte
	eventually(t, "/metrics of "+n.PrivateAddr()+" says "+want, func() bool {
		resp, err := http.Get("http://" + n.PrivateAddr() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, err = io.ReadAll(resp.Body); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(body), want+"\n")
	}, func() string { return grep(string(body), "pushd_conn") })
}

func grep(text, word string) string {
	var out []string
	for _, l := range strings.Split(text, "\n") {
		if strings.Contains(l, word) {
			out = append(out, l)
		}
	}
	return strings.Join(out, "\n")
}
