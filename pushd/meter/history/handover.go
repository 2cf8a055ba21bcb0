package history

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/codec"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// format is the version of the encoding of entries, their kinds and their reasons. A process
// ignores the history of another version.
const format = 1

// The fields of a handover.KindHistory record, which holds one chunk.
const (
	fieldFormat = iota + 1
	fieldList
	fieldSince // the list is complete from this time on, with this chunk and all later ones
	fieldLast
	fieldEntries
)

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
			e.Uint(fieldFormat, format)
			e.Uint(fieldList, uint64(of))
			e.Int(fieldSince, since)
			e.Int(fieldLast, c.last)
			l.mu.Lock()
			intact := s.first+i >= l.lists[of].first && l.memory != nil
			if intact {
				e.Bytes(fieldEntries, l.memory[c.offset:c.offset+c.used])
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
	var version, of uint64
	var since, last int64
	var entries []byte
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldFormat:
			version = f.Uint
		case fieldList:
			of = f.Uint
		case fieldSince:
			since = f.Int()
		case fieldLast:
			last = f.Int()
		case fieldEntries:
			entries = f.Raw
		default:
			f.Skip()
		}
	}
	good := f.Err == nil && version == format && of <= failures && wellFormed(entries)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sealed = l.sealed || !good || l.used() >= l.limit; l.sealed {
		return
	}
	s := &l.lists[of]
	if s.since = since; len(entries) > 0 {
		c := chunk{offset: l.take(), used: len(entries), last: last}
		copy(l.memory[c.offset:], entries)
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
