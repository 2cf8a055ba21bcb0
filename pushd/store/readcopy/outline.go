package readcopy

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// runEntries is the number of entries in a run. An outline so takes less than half a byte for each message.
const runEntries = 128

// outline lets a read find a few messages in a long block, without reading the block's whole directory again.
type outline struct {
	subject string
	offset  int64 // of the block
	runs    []run // the oldest first
}

// run is a part of a directory. Its offsets are within the block.
type run struct {
	first        uint64 // the position of its oldest message
	count        int
	offset, size int64
	bodies       int64 // the offset of the first body
	checksum     uint32
}

// outlineOf returns the block with an index, or only its outline if that is known. It keeps the outline of a long block.
func (s *segment) outlineOf(i int) (*outline, *block, error) {
	if o, known := s.outlines.Load(i); known {
		return o.(*outline), nil, nil
	}
	b, err := s.block(i, nil)
	if err != nil || len(b.entries) <= 2*runEntries {
		return nil, b, err
	}
	o := &outline{subject: b.subject, offset: b.offset}
	offset := int64(blockHead + len(appendBytes(nil, b.subject)))
	var text []byte
	for entries := range slices.Chunk(b.entries, runEntries) {
		text = text[:0]
		for _, e := range entries {
			text = binary.AppendUvarint(binary.AppendUvarint(text, e.seq-s.after), uint64(e.size))
		}
		o.runs = append(o.runs, run{first: entries[0].seq, count: len(entries), offset: offset, size: int64(len(text)), bodies: entries[0].offset, checksum: checksum(text)})
		offset += int64(len(text))
	}
	s.outlines.Store(i, o)
	return o, nil, nil
}

// readRun returns a block that has only the entries of a run.
func (s *segment) readRun(o *outline, r run) (*block, error) {
	text, err := s.readAt(o.offset+r.offset, r.size)
	if err == nil && checksum(text) != r.checksum {
		err = errDamaged
	}
	if err != nil {
		return nil, fmt.Errorf("%s at %d: %w", s.file.Name(), o.offset, err)
	}
	b := &block{segment: s, offset: o.offset, subject: o.subject, entries: make([]entry, 0, r.count)}
	b.readEntries(&decoder{rest: text}, r.bodies)
	return b, nil
}
