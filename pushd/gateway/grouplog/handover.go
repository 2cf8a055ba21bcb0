package grouplog

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Precopy sends the logged messages to a successor process while the node still serves. It calls pause after
// each log, without a lock.
func (s *Set) Precopy(out *slab.Outgoing, pause func()) {
	for _, l := range s.all() {
		l.mu.Lock()
		for _, e := range l.entries {
			out.Name(e.msg)
		}
		l.mu.Unlock()
		out.Flush()
		pause()
	}
}

// HandOver calls put with a record for each log. No message may be published meanwhile.
func (s *Set) HandOver(out *slab.Outgoing, put func(handover.Enc) error) error {
	for _, l := range s.all() {
		if err := put(l.record(out)); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) record(out *slab.Outgoing) (e handover.Enc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.Text(fieldGroup, l.name); !l.agreed {
		return e
	}
	var entries []uint64
	for _, entry := range l.entries {
		entries = append(entries, out.Name(entry.msg), uint64(entry.pos), uint64(entry.at))
	}
	e.Uint(fieldBase, uint64(l.base))
	e.List(fieldEntries, entries...)
	return e
}

// TakeOver reads a record of HandOver.
func (s *Set) TakeOver(record []byte, in *slab.Incoming) error {
	var group string
	var base Position
	var entries []uint64
	r := handover.Read(record)
	for r.Next() {
		switch r.Num {
		case fieldGroup:
			group = r.Text()
		case fieldBase:
			base = Position(r.Uint)
		case fieldEntries:
			entries = r.List(nil)
		}
	}
	l := s.Open(group)
	if r.Err != nil || l == nil || base == 0 {
		return r.Err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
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
