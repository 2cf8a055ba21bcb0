//go:build e2e

package e2e

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// serveAckEvents runs a back end that keeps the number of the last ack event. It returns the flags for a node.
func serveAckEvents(t *testing.T, acked *atomic.Uint64) []string {
	l, err := net.Listen("tcp", "10.77.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	handle := func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			Data struct{ Events []struct{ Acked uint64 } }
		}
		_ = json.NewDecoder(r.Body).Decode(&body) // the node repeats a broken request
		for _, e := range body.Data.Events {
			if e.Acked > 0 {
				acked.Store(e.Acked)
			}
		}
	}
	go func() { _ = http.Serve(l, http.HandlerFunc(handle)) }() // ends with the listener
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--events-url", "http://" + l.Addr().String(), "--events-secret-file", file}
}

// The ack event waits for the store, and neither an upgrade nor a stop in the meantime loses it.
func TestAckEventWaitsForTheStore(t *testing.T) {
	var acked atomic.Uint64
	f := startFleetOn(t, 2, func(n *node) {
		if n.id == "n1" {
			n.args = append(n.args, "--inbox", "1")
		} else {
			n.args = append(n.args, serveAckEvents(t, &acked)...)
		}
	})
	f.balanced()
	store, gateway := f.nodes[0], f.nodes[1]
	ann := f.open(1, claims{"sub": "ann"}, "")
	receive := func(id string) (seq uint64) {
		testlan.Eventually(t, "the message is stored", func() bool {
			r, err := store.api.Send(t.Context(), pushdapi.Send{User: "ann", ID: id, Class: "stored", Data: []byte("1")})
			if err == nil {
				seq = r.Seq
			}
			return seq != 0
		})
		ann.nextAfterGaps(id)
		return seq
	}
	acknowledge := func() { ann.say(`{"type":"ack","seq":100}`).say(`{"type":"ping"}`).nextAfterGaps("pong") }

	seq := receive("first")
	store.proc.Pause()
	testlan.Eventually(t, "the store is stopped", store.proc.Stands)
	acknowledge()
	gateway.upgrade()
	if acked.Load() != 0 {
		t.Error("the event was sent while the store was stopped")
	}
	store.proc.Resume()
	testlan.Eventually(t, "the new process sends the event", func() bool { return acked.Load() == seq })

	seq = receive("second")
	acknowledge()
	ann.Close()
	gateway.proc.Term(t)
	if acked.Load() != seq {
		t.Errorf("the last event before the stop has %d, want %d", acked.Load(), seq)
	}
}
