package routing

import (
	"bytes"
	"testing"
)

// The test of a real upgrade is in pushd/cluster/e2e.
func TestSingleMessagesGetOneOutcomeForEachBatch(t *testing.T) {
	w := newWorld(t, 1, 2)
	sender, gateway := w.nodes[0], w.nodes[1]
	gateway.do(func() {
		for _, record := range []string{"m\x08\x05\x10\x01", "m\x08\x06\x10\x01", "m\x08\x09\x10\x02"} {
			_ = gateway.Receive(sender.name, Decode([]byte(record)))
		}
	})
	w.run(0)
	got := bytes.Join(gateway.links[sender].queue, []byte("|"))
	if want := "o\x1a\x02\x05\x01\x22\x02\x01\x01|o\x1a\x01\x09\x22\x01\x01"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
