package fleet

import (
	"bytes"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// fleetRecord is a KindFleet record.
//
//handover:record
type fleetRecord struct {
	routing     [][]byte `handover:"1"` // records of routing.Node.Export
	emptyGroups []string `handover:"2"`
	endedGroups []string `handover:"3"` // no longer empty groups; since handover.FormatGroupRounds
}

// TrackEmptyGroups marks the groups that stay subscribed without members as unsent, and tracks
// their changes for SendEmptyGroups until stop is called.
func (f *Fleet) TrackEmptyGroups() (stop func()) {
	f.lingering.changes.Start(func() []string {
		f.mu.Lock()
		defer f.mu.Unlock()
		return slices.AppendSeq(make([]string, 0, len(f.lingering.since)), maps.Keys(f.lingering.since))
	})
	return f.lingering.changes.Stop
}

// SendEmptyGroups sends a successor process the changes since the last call. It calls spend without a lock.
func (f *Fleet) SendEmptyGroups(l *handover.Link, spend func(handover.Work)) error {
	const groupsPerRecord = 64
	for groups := range slices.Chunk(f.lingering.changes.Take(), groupsPerRecord) {
		if err := l.Put(handover.KindFleet, f.encodeEmptyGroups(groups)); err != nil {
			return err
		}
		spend(handover.Work(len(groups)) * handover.WorkReference)
	}
	return nil
}

func (f *Fleet) encodeEmptyGroups(groups []string) (e handover.Enc) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, group := range groups {
		var saved fleetRecord
		if _, ok := f.lingering.since[group]; ok {
			saved.emptyGroups = groups[i : i+1]
		} else {
			saved.endedGroups = groups[i : i+1]
		}
		saved.Append(&e)
	}
	return e
}

// HandOver sends a successor process the state that it cannot rebuild. Call TrackEmptyGroups before.
func (f *Fleet) HandOver(l *handover.Link) error {
	var records []handover.Enc
	f.do(func() {
		records = append(records, nil) // says that the empty groups are complete
		for _, state := range f.core.Export() {
			records = append(records, handover.Encode(&fleetRecord{routing: [][]byte{state}}))
		}
	})
	for _, record := range records {
		if err := l.Put(handover.KindFleet, record); err != nil {
			return err
		}
	}
	return f.SendEmptyGroups(l, handover.Unpaced)
}

// TakeOver reads a record of HandOver or SendEmptyGroups. It takes effect at the first call of SetPeers or SetApart.
func (f *Fleet) TakeOver(record []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.view.SetSuccessor()
	var saved fleetRecord
	_ = saved.Decode(record) // the known fields are of use even so
	for _, group := range saved.emptyGroups {
		f.linger(group)
	}
	for _, group := range saved.endedGroups {
		f.lingering.remove(group)
	}
	if f.inherited == nil {
		f.inherited = [][]byte{}
	}
	for _, state := range saved.routing {
		f.inherited = append(f.inherited, bytes.Clone(state))
	}
}
