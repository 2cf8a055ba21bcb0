package fleet

import (
	"encoding/binary"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/cluster/link"
)

// handedOver is the gateway of a process whose successor has taken over.
type handedOver struct{ Gateway }

func (handedOver) Begin() bool { return false }
func (handedOver) Start()      {}

// A resume request that the old process took would never be answered: its client would get a gap,
// and then again the messages that were on their way to both nodes.
func TestOldProcessLeavesResumeRequestsToSuccessor(t *testing.T) {
	f := func(record []byte, want bool) {
		t.Helper()
		p := &peer{f: New(Config{})}
		p.f.Attach(nil, handedOver{}, nil)
		frame := append(binary.AppendUvarint(nil, uint64(len(record))), record...)
		if got := p.take(1, link.Records(frame)); got != want {
			t.Errorf("record %q: taken %t, want %t", record, got, want)
		}
	}
	for _, kind := range "RWDP" {
		f([]byte{byte(kind)}, false)
	}
	f([]byte{'A', 0, 0, 0}, true)
	f([]byte("o"), true)
}
