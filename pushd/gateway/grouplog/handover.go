package grouplog

import (
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Track starts to track changes for a successor process. All current logs count as changed.
func (s *Set) Track() *handover.Changes {
	s.changes.Start(s.Names)
	return &s.changes
}

// Record describes the log of a group for TakeOver, or says that there is none. Its messages are sent through out.
func (s *Set) Record(group string, out *slab.Outgoing) (e handover.Enc) {
	e.Text(fieldGroup, group)
	l := s.Of([]byte(group))
	if l == nil {
		e.Uint(fieldRemoved, 1)
		return e
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.agreed {
		return e
	}
	entries := make([]uint64, 0, 3*len(l.entries))
	for _, entry := range l.entries {
		entries = append(entries, out.Name(entry.msg), uint64(entry.pos), uint64(entry.at))
	}
	e.Uint(fieldBase, uint64(l.base))
	e.List(fieldEntries, entries...)
	return e
}

// changed marks the log for the next round of a pre-copy. The caller holds l.mu.
func (l *Log) changed() { l.set.changes.Note(l.name) }

// TakeOver replaces or removes a log as a Record says. It applies no limit, because the knobs that
// were set on this node arrive later.
func (s *Set) TakeOver(record []byte, in *slab.Incoming) error {
	var group string
	var base Position
	var entries []uint64
	var removed bool
	r := handover.Read(record)
	for r.Next() {
		switch r.Num {
		case fieldGroup:
			group = r.Text()
		case fieldRemoved:
			removed = true
		case fieldBase:
			base = Position(r.Uint)
		case fieldEntries:
			entries = r.List(nil)
		}
	}
	if r.Err != nil {
		return r.Err
	}
	if removed {
		s.Drop(group)
		return nil
	}
	l := s.open(group, math.MaxInt64)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.interrupt()
	if base == 0 {
		return nil
	}
	l.base, l.agreed = base, true
	for e := range slices.Chunk(entries[:len(entries)/3*3], 3) {
		msg, err := in.Ref(e[0])
		if err != nil {
			return err
		}
		l.entries = append(l.entries, entry{Position(e[1]), msg, uint32(e[2])})
		l.account(l.cost(msg))
	}
	return nil
}

// Oldest returns the position before the oldest message of a group's log.
func (s *Set) Oldest(group string) (Position, bool) {
	l := s.Of([]byte(group))
	if l == nil {
		return 0, false
	}
	_, p, ok := l.Start(0)
	return p, ok
}
