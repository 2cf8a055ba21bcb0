package grouplog

import (
	"fmt"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// logRecord is a log for a successor process.
//
//handover:record
type logRecord struct {
	group   string   `handover:"1"`
	removed bool     `handover:"16"` // the group has no log any more
	base    Position `handover:"8"`  // 0 if the log has no positions yet
	entries []uint64 `handover:"15"` // triples of a message's name, its position and its time
	localAt uint32   `handover:"17"`
}

// Track starts to track changes for a successor process. All current logs count as changed.
func (s *Set) Track() *handover.Changes {
	s.changes.Start(s.Names)
	return &s.changes
}

// Record describes the log of a group for TakeOver, or says that there is none. Its messages are sent through out.
func (s *Set) Record(group string, out *slab.Outgoing) (e handover.Enc) {
	saved := logRecord{group: group}
	if log := s.Of([]byte(group)); log.Exists() {
		log.save(&saved, out)
	} else {
		saved.removed = true
	}
	saved.Append(&e)
	return e
}

func (log Log) save(to *logRecord, out *slab.Outgoing) {
	l := log.lock()
	defer l.unlock()
	if !l.agreed {
		return
	}
	to.base = l.base
	to.localAt = l.localAt
	to.entries = make([]uint64, 0, 3*len(l.entries))
	for _, entry := range l.entries {
		to.entries = append(to.entries, out.Name(entry.msg), uint64(entry.pos), uint64(entry.at))
	}
}

// changed marks the log for the next round of a pre-copy. The caller holds the lock.
func (l *activeLog) changed() {
	if l.set.changes.Tracking() && !l.dropped {
		l.set.changes.Note(l.name())
	}
}

// TakeOver replaces or removes a log as a Record says. It applies no limit, because the knobs that
// were set on this node arrive later.
func (s *Set) TakeOver(record []byte, in *slab.Incoming) error {
	var saved logRecord
	if err := saved.Decode(record); err != nil {
		return err
	}
	if saved.removed {
		s.Drop(saved.group)
		return nil
	}
	log := s.open(saved.group, math.MaxInt64)
	if !log.Exists() {
		return fmt.Errorf("there is no room for the log of group %q", saved.group)
	}
	l := log.lock()
	defer l.unlock()
	l.interrupt()
	if saved.base == 0 {
		return nil
	}
	l.base, l.agreed = saved.base, true
	l.localAt = saved.localAt
	for e := range slices.Chunk(saved.entries[:len(saved.entries)/3*3], 3) {
		msg, err := in.Ref(e[0])
		if err != nil {
			return err
		}
		l.entries = append(l.entries, entry{pos: Position(e[1]), msg: msg, at: uint32(e[2])})
		l.account(l.cost(msg))
	}
	return nil
}
