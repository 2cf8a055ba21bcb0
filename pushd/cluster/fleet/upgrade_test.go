package fleet

import (
	"encoding/binary"
	"testing"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// handedOver is the relay of a process whose successor has taken over.
type handedOver struct{ Relay }

func (handedOver) Begin() bool { return false }

// A resume request that the old process takes is never answered: its client gets a gap,
// and then again the messages that were on their way to both nodes.
func TestOldProcessLeavesResumeRequestsToSuccessor(t *testing.T) {
	f := func(record []byte, want bool) {
		t.Helper()
		n := &fakeNode{}
		n.Fleet = New(n, NewKnobs(knob.NewRegistry()))
		p := newPeer(n.Fleet, Peer{Name: "b"}, 1, nil, nil)
		p.relay = handedOver{}
		frame := append(binary.AppendUvarint(nil, uint64(len(record))), record...)
		if got := p.take(1, link.Records(frame)); got != want {
			t.Errorf("record %q: taken %t, want %t", record, got, want)
		}
	}
	recall := handover.Enc{kindRecall}
	recall.Uint(fieldNumber, 1)
	f(recall, false)
	f([]byte{kindMark, 1, 'c'}, false)
	f([]byte{kindOffer}, false)
	recall.Uint(fieldBare, 1)
	f(recall, true)
	f([]byte{kindOutcome}, true)
}
