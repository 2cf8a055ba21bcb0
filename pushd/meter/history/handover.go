package history

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/system/codec"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// format is the version of the encoding of entries, their kinds and their reasons. A process
// ignores the history of another version.
const format = 1

// chunkRecord is a handover.KindHistory record.
//
//handover:record
type chunkRecord struct {
	format  uint64 `handover:"1"`
	list    uint64 `handover:"2"`
	since   int64  `handover:"3"` // the list is complete from this time on, with this chunk and all later ones
	last    int64  `handover:"4"`
	entries []byte `handover:"5"`
}

// HandOver gives say a record for each chunk, failures before successes and newest first. It stops
// at the first error.
func (l *Log) HandOver(say func(handover.Enc) error) (err error) {
	for _, of := range []int{failures, successes} {
		l.mu.Lock()
		s, on := l.lists[of], l.limit > 0
		s.chunks = slices.Clone(s.chunks)
		l.mu.Unlock()
		if on && len(s.chunks) == 0 {
			s.chunks = []chunk{{}} // for its reach
		}
		for i := len(s.chunks) - 1; i >= 0 && err == nil; i-- {
			since, c := s.since, s.chunks[i]
			for _, older := range s.chunks[:i] {
				since = max(since, older.last)
			}
			var e handover.Enc
			l.mu.Lock()
			intact := s.first+i >= l.lists[of].first && l.memory != nil
			if intact {
				saved := chunkRecord{format: format, list: uint64(of), since: since, last: c.last, entries: l.memory[c.offset : c.offset+c.used]}
				saved.Append(&e)
			}
			l.mu.Unlock()
			if !intact {
				break
			}
			err = say(e)
		}
	}
	return err
}

// TakeOver puts a record of the previous process in front of the log's entries. From the first
// record that is malformed or does not fit, the rest is ignored, so that the history has no hole.
func (l *Log) TakeOver(record []byte) {
	var saved chunkRecord
	err := saved.Decode(record)
	good := err == nil && saved.format == format && saved.list <= failures && wellFormed(saved.entries)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sealed = l.sealed || !good || l.used() >= l.limit
	if l.sealed {
		return
	}
	s := &l.lists[saved.list]
	s.since = saved.since
	if len(saved.entries) > 0 {
		c := chunk{offset: l.take(), used: len(saved.entries), last: saved.last}
		copy(l.memory[c.offset:], saved.entries)
		s.chunks = slices.Insert(s.chunks, 0, c)
		s.first--
	}
}

// wellFormed reports whether b fits a chunk and Entry.decode can read all of it.
func wellFormed(b []byte) bool {
	if len(b) > chunkBytes {
		return false
	}
	for len(b) > 0 {
		if len(b) < fixedBytes || int(b[kindOffset]) >= len(eventNames) {
			return false
		}
		r := codec.NewReader(b[fixedBytes:])
		new(Entry).decodeVariable(&r)
		if r.Failed() {
			return false
		}
		b = r.Rest()
	}
	return true
}
