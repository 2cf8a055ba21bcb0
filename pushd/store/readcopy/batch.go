package readcopy

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// batch collects the messages of one segment.
type batch struct {
	span
	records []byte   // each is a position (8 bytes), the body's offset (4) and size (4), and the subject with its length (2)
	keys    []uint64 // the hash of each record's subject, then its offset
	tags    []byte   // the low byte of each key's hash, which find can search quickly
	bodies  spool
}

const recordHead = 8 + 4 + 4 + 2

func newBatch(after uint64) *batch { return &batch{span: span{after: after, upto: after}} }

// add takes the next record of the log. m has no receiver if the record is a blank.
func (b *batch) add(subject string, m *store.Message, storedAt time.Time) {
	b.upto, b.newest = m.Seq, max(b.newest, storedAt.UnixNano())
	if len(m.To) > 0 {
		b.addMessage(subject, m)
	}
}

func (b *batch) size() int { return len(b.records) + int(b.bodies.size()) }

func (b *batch) addMessage(subject string, m *store.Message) {
	offset := b.bodies.size()
	b.bodies.recent = appendBody(b.bodies.recent, m)
	b.addKey(uint64(hashOf(subject))<<32 | uint64(len(b.records)))
	b.records = le.AppendUint32(le.AppendUint64(b.records, m.Seq), uint32(offset))
	b.records = le.AppendUint32(b.records, uint32(b.bodies.size()-offset))
	b.records = append(le.AppendUint16(b.records, uint16(len(subject))), subject...)
}

func (b *batch) addKey(key uint64) {
	b.keys, b.tags = append(b.keys, key), append(b.tags, byte(key>>32))
}

// drop removes records from a batch that nobody reads yet.
func (b *batch) drop(covers func(subject []byte, e entry) bool) {
	keys := b.keys
	b.keys, b.tags = nil, nil
	for _, key := range keys {
		if !covers(b.subject(key), b.entry(key)) {
			b.addKey(key)
		}
	}
}

// startAfter removes the positions up to after from a batch that nobody reads yet.
func (b *batch) startAfter(after uint64) {
	b.after = after
	b.drop(func(_ []byte, e entry) bool { return e.seq <= after })
}

func (b *batch) entry(key uint64) entry {
	r := b.records[uint32(key):]
	return entry{le.Uint64(r), int64(le.Uint32(r[8:])), int64(le.Uint32(r[12:]))}
}

func (b *batch) subject(key uint64) []byte {
	r := b.records[uint32(key):]
	return r[recordHead:][:le.Uint16(r[16:])]
}

// block returns a block that can read the bodies of a subject's entries.
func (b *batch) block(subject string, entries ...entry) *block {
	return &block{spool: &b.bodies, subject: subject, entries: entries}
}

// writeSegment writes the segment's file.
func (b *batch) writeSegment(to io.Writer) error {
	file := bufio.NewWriterSize(to, spillBytes) // Flush reports its first error
	index := make([]byte, 0, 8*len(b.keys)+footerBytes)
	var written int64
	for rest := slices.Sorted(slices.Values(b.keys)); len(rest) > 0; { // reads may still use the batch
		same := b.nextSubject(rest)
		index = le.AppendUint64(index, same[0]>>32<<32|uint64(written))
		head := b.appendBlockHead(file.AvailableBuffer(), same)
		_, _ = file.Write(head)
		written += int64(len(head))
		for _, key := range same {
			e := b.entry(key)
			body, err := b.bodies.readAt(e.offset, e.size)
			if err != nil {
				return err
			}
			_, _ = file.Write(body)
			written += e.size
		}
		rest = rest[len(same):]
	}
	for _, field := range []uint64{b.after, b.upto, uint64(b.newest), uint64(len(index) / 8)} {
		index = le.AppendUint64(index, field)
	}
	_, _ = file.Write(le.AppendUint32(index, checksum(index)))
	return file.Flush()
}

// nextSubject moves all keys of one subject with the first hash to the front, and returns them.
func (b *batch) nextSubject(keys []uint64) []uint64 {
	n := 1
	for n < len(keys) && keys[n]>>32 == keys[0]>>32 {
		n++
	}
	bySubject := func(x, y uint64) int { return bytes.Compare(b.subject(x), b.subject(y)) }
	if !slices.IsSortedFunc(keys[:n], bySubject) { // two subjects have one hash
		slices.SortStableFunc(keys[:n], bySubject)
	}
	for n > 1 && bySubject(keys[0], keys[n-1]) != 0 {
		n--
	}
	return keys[:n]
}

// appendBlockHead appends all that precedes the bodies of a block.
func (b *batch) appendBlockHead(dst []byte, keys []uint64) []byte {
	start := len(dst)
	dst = appendBytes(append(dst, make([]byte, blockHead)...), b.subject(keys[0]))
	for _, key := range keys {
		e := b.entry(key)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, e.seq-b.after), uint64(e.size))
	}
	directory := dst[start+blockHead:]
	le.PutUint32(dst[start:], uint32(len(directory)))
	le.PutUint32(dst[start+4:], checksum(directory))
	return dst
}

// join returns a batch with the messages of this one and of one that continues it. This batch stays valid.
func (b *batch) join(next *batch) (*batch, error) {
	joined := *b
	joined.upto, joined.newest = next.upto, max(b.newest, next.newest)
	for _, key := range next.keys {
		from := next.block(string(next.subject(key)))
		m, err := from.message(next.entry(key))
		if err != nil {
			return nil, err
		}
		joined.addMessage(from.subject, &m)
	}
	return &joined, nil
}

// find returns the newest messages of a subject as a block, up to the first that is not wanted.
func (b *batch) find(hash uint32, subject string, wanted func(seq uint64) bool) *block {
	var keys []uint64
	for i := 0; ; i++ {
		skipped := bytes.IndexByte(b.tags[i:], byte(hash)) // much faster than a search from the end
		if skipped < 0 {
			break
		}
		i += skipped
		if uint32(b.keys[i]>>32) == hash {
			keys = append(keys, b.keys[i])
		}
	}
	found := b.block(subject)
	for _, key := range slices.Backward(keys) {
		if string(b.subject(key)) != subject {
			continue
		}
		e := b.entry(key)
		if !wanted(e.seq) {
			break
		}
		found.entries = append(found.entries, e)
	}
	slices.Reverse(found.entries)
	return found
}

// addSegment appends the messages of a segment that continues the batch. file is the segment's content.
func (b *batch) addSegment(s *segment, file []byte, omit func(seq uint64, subject string) bool) error {
	b.upto = s.upto
	b.newest = max(b.newest, s.newest)
	return s.eachBlock(file, func(from *block) error {
		for _, e := range from.entries {
			if omit(e.seq, from.subject) {
				continue
			}
			m, err := from.message(e)
			if err != nil {
				return err
			}
			b.addMessage(from.subject, &m)
		}
		return nil
	})
}
