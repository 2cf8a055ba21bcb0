package fleet

import (
	"bytes"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// fleetRecord is a KindFleet record. Release 0.9.0 uses the numbers 2 and 3.
//
//handover:record
type fleetRecord struct {
	routing [][]byte `handover:"1"` // records of routing.Node.Export
}

// HandOver sends a successor process the state that it cannot rebuild.
func (f *Fleet) HandOver(l *handover.Link) error {
	var states [][]byte
	f.do(func() { states = f.core.Export() })
	for _, state := range states {
		if err := l.Put(handover.KindFleet, handover.Encode(&fleetRecord{routing: [][]byte{state}})); err != nil {
			return err
		}
	}
	return nil
}

// TakeOver reads a record of HandOver. It takes effect at the first call of SetPeers or SetApart.
func (f *Fleet) TakeOver(record []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view.SetSuccessor()
	var saved fleetRecord
	_ = saved.Decode(record) // the known fields are of use even so
	for _, state := range saved.routing {
		f.inherited = append(f.inherited, bytes.Clone(state))
	}
}
