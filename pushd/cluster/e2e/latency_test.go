//go:build e2e

package e2e

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// startForLatency runs three nodes, the last with the store, and connects a user to the second
// node, which owns that user.
func startForLatency(t testing.TB) (f *fleet, user string, client *stream) {
	f = startFleetOn(t, 3, func(n *node) {
		if n.id == "n3" {
			n.args = append(n.args, "--inbox", "1", "--knob", "inbox.bytes_max=64MB")
		}
	})
	i := f.userOwnedByN2()
	return f, userName(i), f.nodes[1].connect(i, "")
}

// The nodes' clocks count from their starts, so no two of them agree.
func TestLatencyIncludesTheLink(t *testing.T) {
	f, user, client := startForLatency(t)
	entry, gateway := f.nodes[0], f.nodes[1]
	const held = 700 * time.Millisecond // the link must not fail
	if _, err := entry.api.SetKnob(t.Context(), "publish.wait", pushdapi.KnobSet{Value: held.String()}); err != nil {
		t.Fatal(err)
	}
	f.lan.Cut("n1", "n2")
	f.lan.Cut("n1", "n3") // or the message would take a detour
	sent := time.Now()
	if r, err := entry.api.Send(t.Context(), pushdapi.Send{User: user, Data: []byte("1")}); err != nil || r.Pending != 1 {
		t.Fatalf("%+v, %v; want a pending result", r, err)
	}
	f.lan.Join("n1", "n2")
	f.lan.Join("n1", "n3")
	client.next(t, "")
	took := time.Since(sent)

	var s *pushdapi.Stats
	testlan.Eventually(t, "the message is counted", func() bool { s = gateway.stats(); return s != nil && s.Totals.Delivered > 0 })
	if got := s.Latency.Max; got < held.Seconds()/2 || got > 1.5*took.Seconds() || s.OwnLatency().Max >= got {
		t.Errorf("latency %+v, on the node itself %+v; the message took %s to %s", s.Latency, s.OwnLatency(), held, took)
	}
	if d := s.Delay; d == nil || d.Stage != pushdapi.StageLink || d.From != "n1" || d.To != "n2" {
		t.Errorf("delay %+v, want the link from n1 to n2", d)
	}
}
