package readcopy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// A segment file consists of a block for each subject, an index and a footer. Numbers are little-endian or varints.
//
//	block      length and checksum of the directory (4 + 4 bytes), the directory, and the bodies of the messages
//	directory  the subject with its length, then each message's position minus "after" and the length of its body
//	body       checksum (4), time, expiry, stamp (8), data
//	index      8 bytes for each block: the hash of its subject, then its offset; sorted, like the blocks
//	footer     after, upto, newest, number of blocks (8 each), and the checksum of the index and these fields (4)
const (
	blockHead   = 8
	footerBytes = 4*8 + 4
	readAhead   = 8 << 10 // of a block; most need no second read
	bucketShift = 20
	bucketCount = 1 << (32 - bucketShift)
)

var (
	errDamaged = errors.New("a checksum or length is wrong")
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func hashOf(subject string) uint32 { return uint32(store.Hash([]byte(subject)) >> 16) }

// span is the range of the log that a segment covers.
type span struct {
	after, upto uint64
	newest      int64 // the latest time at which one of its records was stored, in ns since 1970
}

func (s span) fileName() string { return fmt.Sprintf("%016x-%016x%s", s.after, s.upto, segmentSuffix) }

type segment struct {
	span
	file      *os.File
	size      int64
	index     []uint64
	buckets   [bucketCount + 1]uint32 // where the entries with the same top bits of the hash start
	blocksEnd int64
	counts    atomic.Pointer[[]uint8] // of the messages in each block; see count
	outlines  sync.Map                // by the index of a long block; see outlineOf
}

func openSegment(path string) (*segment, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	s := &segment{file: f}
	if err := s.readIndex(); err != nil {
		f.Close()
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // only a hint
	return s, nil
}

func (s *segment) readIndex() error {
	info, err := s.file.Stat()
	if err != nil {
		return err
	}
	s.size = info.Size()
	footer, err := s.readAt(s.size-footerBytes, footerBytes)
	if err != nil {
		return err
	}
	s.span = span{le.Uint64(footer), le.Uint64(footer[8:]), int64(le.Uint64(footer[16:]))}
	blocks := min(le.Uint64(footer[24:]), uint64(s.size))
	s.blocksEnd = s.size - footerBytes - 8*int64(blocks)
	end, err := s.readAt(s.blocksEnd, s.size-4-s.blocksEnd)
	if err != nil {
		return err
	}
	if checksum(end) != le.Uint32(footer[32:]) {
		return errDamaged
	}
	index := make([]uint64, blocks)
	for i := range index {
		index[i] = le.Uint64(end[8*i:])
	}
	s.setIndex(index)
	return nil
}

func (s *segment) readAt(offset, n int64) ([]byte, error) {
	if offset < 0 || n < 0 || offset+n > s.size {
		return nil, errDamaged
	}
	b := make([]byte, n)
	_, err := s.file.ReadAt(b, offset)
	return b, err
}

// readAll reads the file into a buffer, which grows as needed.
func (s *segment) readAll(buffer *[]byte) ([]byte, error) {
	*buffer = slices.Grow((*buffer)[:0], int(s.size))[:s.size]
	_, err := s.file.ReadAt(*buffer, 0)
	return *buffer, err
}

// blocksOf returns the indexes of the blocks with one of these hashes, in the order of the file.
func (s *segment) blocksOf(hashes iter.Seq[uint32]) (blocks []int) {
	for hash := range hashes {
		for i := s.search(hash); i < len(s.index) && uint32(s.index[i]>>32) == hash; i++ {
			blocks = append(blocks, i)
		}
	}
	slices.Sort(blocks)
	return slices.Compact(blocks)
}

// find returns nil if the segment has no message of a subject.
func (s *segment) find(hash uint32, subject string) (*block, error) {
	for i := s.search(hash); i < len(s.index) && uint32(s.index[i]>>32) == hash; i++ {
		b, err := s.block(i, nil)
		if err != nil || b.subject == subject {
			return b, err
		}
	}
	return nil, nil
}

// search returns the first index entry with at least a hash. A read searches every segment, so the buckets save it
// most cache misses.
func (s *segment) search(hash uint32) int {
	low, high := s.buckets[hash>>bucketShift], s.buckets[hash>>bucketShift+1]
	i, _ := slices.BinarySearch(s.index[low:high], uint64(hash)<<32)
	return int(low) + i
}

// setIndex takes the sorted entries of the index.
func (s *segment) setIndex(index []uint64) {
	s.index = index
	for _, entry := range index {
		s.buckets[entry>>32>>bucketShift+1]++
	}
	for i := 1; i < len(s.buckets); i++ {
		s.buckets[i] += s.buckets[i-1]
	}
}

// block holds the messages of one subject in a segment, or in the spool of a batch.
type block struct {
	segment *segment
	spool   *spool
	offset  int64
	loaded  []byte // its first bytes
	subject string
	entries []entry // the oldest first
}

type entry struct {
	seq          uint64
	offset, size int64 // of the body, within the block
}

// block reads the directory of the block with an index. file is the content of the whole segment, or nil.
func (s *segment) block(i int, file []byte) (b *block, err error) {
	b = &block{segment: s, offset: int64(uint32(s.index[i]))}
	end := s.blocksEnd
	if i+1 < len(s.index) {
		end = int64(uint32(s.index[i+1]))
	}
	switch {
	case end < b.offset+blockHead || end > s.blocksEnd:
		err = errDamaged
	case file != nil:
		b.loaded = file[b.offset:end]
	default:
		b.loaded, err = s.readAt(b.offset, min(readAhead, end-b.offset))
	}
	if err == nil {
		err = b.readDirectory()
	}
	if err != nil {
		return nil, fmt.Errorf("%s at %d: %w", s.file.Name(), b.offset, err)
	}
	return b, nil
}

// eachBlock calls each with every block, until the first error. file is the content of the segment.
func (s *segment) eachBlock(file []byte, each func(*block) error) error {
	for i := range s.index {
		b, err := s.block(i, file)
		if err == nil {
			err = each(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *block) read(offset, n int64) ([]byte, error) {
	if b.spool != nil {
		return b.spool.readAt(offset, n)
	}
	if n >= 0 && offset >= 0 && offset+n <= int64(len(b.loaded)) {
		return b.loaded[offset : offset+n : offset+n], nil
	}
	return b.segment.readAt(b.offset+offset, n)
}

func (b *block) readDirectory() error {
	directory, err := b.read(blockHead, int64(le.Uint32(b.loaded)))
	if err != nil {
		return err
	}
	d := decoder{rest: directory}
	b.subject = string(d.bytes())
	b.readEntries(&d, int64(blockHead+len(directory)))
	if d.failed || checksum(directory) != le.Uint32(b.loaded[4:]) {
		return errDamaged
	}
	return nil
}

// readEntries decodes a part of the directory, given the offset of its first body.
func (b *block) readEntries(d *decoder, offset int64) {
	for len(d.rest) > 0 {
		e := entry{b.segment.after + d.uint(), offset, int64(uint32(d.uint()))}
		b.entries, offset = append(b.entries, e), offset+e.size
	}
}

// trim keeps the newest entries, up to the first that is not wanted.
func (b *block) trim(wanted func(seq uint64) bool) {
	for i, e := range slices.Backward(b.entries) {
		if !wanted(e.seq) {
			b.entries = b.entries[i+1:]
			return
		}
	}
}

func (b *block) message(e entry) (store.Message, error) {
	body, err := b.read(e.offset, e.size)
	if err != nil {
		return store.Message{}, err
	}
	return decodeBody(b.subject, e.seq, body)
}

func appendBody(dst []byte, m *store.Message) []byte {
	start := len(dst)
	dst = binary.AppendUvarint(append(dst, 0, 0, 0, 0), uint64(m.Time))
	dst = binary.AppendUvarint(dst, uint64(m.Until))
	dst = append(le.AppendUint64(dst, m.Stamp), m.Data...)
	le.PutUint32(dst[start:], checksum(dst[start+4:]))
	return dst
}

// decodeBody returns a message whose Data points into body.
func decodeBody(subject string, seq uint64, body []byte) (m store.Message, err error) {
	if len(body) < 4 || checksum(body[4:]) != le.Uint32(body) {
		return m, errDamaged
	}
	streams.ReadMessage(&m, subject, nil, nil)
	d := decoder{rest: body[4:]}
	m.Seq, m.Time, m.Until = seq, int64(d.uint()), int64(d.uint())
	if len(d.rest) < 8 {
		return m, errDamaged
	}
	m.Stamp, m.Data = le.Uint64(d.rest), d.rest[8:]
	return m, nil
}

// decoder returns zero values from its first failure on.
type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) uint() uint64 {
	n, length := binary.Uvarint(d.rest)
	if length <= 0 {
		*d = decoder{failed: true}
		return 0
	}
	d.rest = d.rest[length:]
	return n
}

func (d *decoder) bytes() []byte {
	n := d.uint()
	if n > uint64(len(d.rest)) {
		*d = decoder{failed: true}
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

func appendBytes[T string | []byte](dst []byte, b T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
