package readcopy

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// batch collects the messages of one segment in memory.
type batch struct {
	span
	records []byte   // each is a position (8 bytes), the lengths of the subject (2) and of the body (4), and these two
	keys    []uint64 // the hash of each record's subject, then its offset
	tags    []byte   // the low byte of each key's hash, which find can search quickly
}

const recordHead = 8 + 2 + 4

func newBatch(after uint64) *batch { return &batch{span: span{after: after, upto: after}} }

// add takes the next record of the log. m has no receiver if the record is a blank.
func (b *batch) add(subject string, m *store.Message, storedAt time.Time) {
	b.upto, b.newest = m.Seq, max(b.newest, storedAt.UnixNano())
	if len(m.To) > 0 {
		b.addMessage(subject, m)
	}
}

func (b *batch) addMessage(subject string, m *store.Message) {
	const bodyHeadMax = 32
	if needed := recordHead + len(subject) + bodyHeadMax + len(m.Data); needed > cap(b.records)-len(b.records) {
		b.records = slices.Grow(b.records, max(needed, min(3*len(b.records), segmentBytes-len(b.records)+64<<10))) // few copies
	}
	start := len(b.records)
	b.addKey(uint64(hashOf(subject))<<32 | uint64(start))
	b.records = le.AppendUint16(le.AppendUint64(b.records, m.Seq), uint16(len(subject)))
	b.records = appendBody(append(le.AppendUint32(b.records, 0), subject...), m)
	le.PutUint32(b.records[start+10:], uint32(len(b.records)-start-recordHead-len(subject)))
}

func (b *batch) addKey(key uint64) {
	b.keys, b.tags = append(b.keys, key), append(b.tags, byte(key>>32))
}

// drop removes records from a batch that nobody reads yet.
func (b *batch) drop(covers func(seq uint64, subject, body []byte) bool) {
	keys := b.keys
	b.keys, b.tags = nil, nil
	for _, key := range keys {
		if !covers(b.record(key)) {
			b.addKey(key)
		}
	}
}

// startAfter removes the positions up to after from a batch that nobody reads yet.
func (b *batch) startAfter(after uint64) {
	b.after = after
	b.drop(func(seq uint64, _, _ []byte) bool { return seq <= after })
}

func (b *batch) record(key uint64) (seq uint64, subject, body []byte) {
	r := b.records[uint32(key):]
	subject = r[recordHead:][:le.Uint16(r[8:])]
	return le.Uint64(r), subject, r[recordHead+len(subject):][:le.Uint32(r[10:])]
}

func (b *batch) subject(key uint64) []byte {
	_, subject, _ := b.record(key)
	return subject
}

// encode returns the segment's file.
func (b *batch) encode() []byte {
	keys := slices.Sorted(slices.Values(b.keys)) // reads may still use the batch
	file := make([]byte, 0, len(b.records)+12*len(b.keys)+footerBytes)
	index := make([]byte, 0, 8*len(b.keys))
	for rest := keys; len(rest) > 0; {
		same := b.nextSubject(rest)
		index = le.AppendUint64(index, same[0]>>32<<32|uint64(len(file)))
		file = b.appendBlock(file, same)
		rest = rest[len(same):]
	}
	blocksEnd := len(file)
	file = append(file, index...)
	for _, field := range []uint64{b.after, b.upto, uint64(b.newest), uint64(len(index) / 8)} {
		file = le.AppendUint64(file, field)
	}
	return le.AppendUint32(file, checksum(file[blocksEnd:]))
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

func (b *batch) appendBlock(file []byte, keys []uint64) []byte {
	start := len(file)
	file = appendBytes(append(file, make([]byte, blockHead)...), b.subject(keys[0]))
	for _, key := range keys {
		seq, _, body := b.record(key)
		file = binary.AppendUvarint(binary.AppendUvarint(file, seq-b.after), uint64(len(body)))
	}
	directory := file[start+blockHead:]
	le.PutUint32(file[start:], uint32(len(directory)))
	le.PutUint32(file[start+4:], checksum(directory))
	for _, key := range keys {
		_, _, body := b.record(key)
		file = append(file, body...)
	}
	return file
}

// join appends a batch that continues this one.
func (b *batch) join(next *batch) {
	for _, key := range next.keys {
		b.addKey(key + uint64(len(b.records)))
	}
	b.records, b.upto, b.newest = append(b.records, next.records...), next.upto, max(b.newest, next.newest)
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
	found := &block{subject: subject, loaded: b.records}
	for _, key := range slices.Backward(keys) {
		seq, name, body := b.record(key)
		if string(name) != subject {
			continue
		}
		if !wanted(seq) {
			break
		}
		found.entries = append(found.entries, entry{seq, int64(uint32(key)) + recordHead + int64(len(name)), int64(len(body))})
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
