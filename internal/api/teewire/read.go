package teewire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// Magic begins a stream, before its first batch.
const Magic = "pushtee1"

// ErrFormat is wrapped by all refusals of bytes that are no such stream.
var ErrFormat = errors.New("invalid or corrupt tee stream")

// formatError is what is wrong with bytes.
type formatError struct {
	what string
	cut  bool // only that there are no more of them
}

func (e *formatError) Error() string { return ErrFormat.Error() + ": " + e.what }

// Unwrap makes it an ErrFormat.
func (e *formatError) Unwrap() error { return ErrFormat }

// newerError is a format of the future: nothing is damaged.
type newerError struct{ version, known int }

func (e *newerError) Error() string {
	return fmt.Sprintf("the recording has format version %d, but this program supports only up to %d: upgrade pushctl to the version that recorded it", e.version, e.known)
}

// Unwrap makes it an ErrFormat.
func (e *newerError) Unwrap() error { return ErrFormat }

func bad(format string, args ...any) error {
	return &formatError{what: fmt.Sprintf(format, args...)}
}

// short is of bytes that end too early.
func short(what string) error { return &formatError{what: what, cut: true} }

// Batches is where batches come from, one by one: a stream or files. It
// returns whole ones, head included, valid until the next call, and io.EOF
// behind the last.
type Batches interface {
	NextBatch() ([]byte, error)
}

// Stream reads batches from a connection to a node.
type Stream struct {
	r     *bufio.Reader
	begun bool
	buf   []byte
}

// NewStream reads from r.
func NewStream(r io.Reader) *Stream { return &Stream{r: bufio.NewReaderSize(r, 256<<10)} }

// NextBatch implements Batches. A stream that ends within a batch is
// io.ErrUnexpectedEOF.
func (s *Stream) NextBatch() ([]byte, error) {
	if !s.begun {
		var m [len(Magic)]byte
		if _, err := io.ReadFull(s.r, m[:]); err != nil {
			return nil, err
		}
		if string(m[:]) != Magic {
			return nil, bad("unexpected magic bytes %q", m[:])
		}
		s.begun = true
	}
	var err error
	s.buf, err = ReadBatch(s.r, s.buf)
	return s.buf, err
}

// ReadBatch reads one batch, head included, into buf, which it may replace.
// io.EOF is an end before its first byte. The sum is not looked at.
func ReadBatch(r io.Reader, buf []byte) ([]byte, error) {
	if cap(buf) < HeadBytes {
		buf = make([]byte, 64<<10)
	}
	buf = buf[:HeadBytes]
	if _, err := io.ReadFull(r, buf); err != nil {
		return buf, err
	}
	n := int(binary.LittleEndian.Uint32(buf))
	if n > BatchMax {
		return buf, bad("a batch has %d bytes, but the limit is %d", n, BatchMax)
	}
	if cap(buf) < HeadBytes+n {
		buf = append(make([]byte, 0, HeadBytes+n), buf...)
	}
	buf = buf[:HeadBytes+n]
	if _, err := io.ReadFull(r, buf[HeadBytes:]); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return buf, err
	}
	return buf, nil
}

// Reader decodes records. After Next has returned a kind, the field of that
// name holds the record.
type Reader struct {
	Head    Head
	Open    Open
	In      In
	Out     Out
	Publish Publish
	Close   Close
	Torn    Torn
	Count   Count
	End     End
	// Source is the part of the node that wrote the record: within one, times
	// do not run backwards.
	Source uint32

	from Batches
	rest []byte
	left uint32
	base int64
	skip uint32 // bits of kinds that are left out
	d    decoder
}

// NewReader decodes what from holds.
func NewReader(from Batches) *Reader { return &Reader{from: from} }

// Next decodes one record and returns its kind and time. io.EOF is the end
// between two batches; errors that are not from below wrap ErrFormat. Records
// of kinds that this version does not know are left out.
func (r *Reader) Next() (Kind, int64, error) {
	for {
		for r.left == 0 {
			if len(r.rest) > 0 {
				return 0, 0, bad("%d trailing bytes after the last record of a batch", len(r.rest))
			}
			if err := r.batch(); err != nil {
				return 0, 0, err
			}
		}
		k, at, err := r.record()
		if err != nil || k != 0 {
			return k, at, err
		}
	}
}

func (r *Reader) batch() error {
	b, err := r.from.NextBatch()
	if err != nil {
		return err
	}
	if len(b) < HeadBytes || int(binary.LittleEndian.Uint32(b)) != len(b)-HeadBytes {
		return bad("invalid batch length")
	}
	if crc32.Checksum(b[8:], castagnoli()) != binary.LittleEndian.Uint32(b[4:]) {
		return bad("checksum mismatch in a batch")
	}
	r.left = binary.LittleEndian.Uint32(b[8:])
	r.Source = binary.LittleEndian.Uint32(b[12:])
	r.base = int64(binary.LittleEndian.Uint64(b[16:]))
	r.rest = b[HeadBytes:]
	return nil
}

// record decodes one; kind 0 is one that is not known, or to be left out.
func (r *Reader) record() (Kind, int64, error) {
	if len(r.rest) < recordHead {
		return 0, 0, bad("a record is truncated")
	}
	k := Kind(r.rest[0])
	n := int(r.rest[1]) | int(r.rest[2])<<8 | int(r.rest[3])<<16
	if n > len(r.rest)-recordHead {
		return 0, 0, bad("a record of type %s is truncated", k)
	}
	d := &r.d
	d.Reader = codec.NewReader(r.rest[recordHead : recordHead+n])
	r.rest = r.rest[recordHead+n:]
	r.left--
	at := r.base + d.Int()
	if k == 0 || k >= KindLimit || r.skip>>k&1 != 0 {
		return 0, at, nil
	}
	r.decode(k, at, d)
	if d.Failed() {
		return 0, 0, bad("a record of type %s is malformed", k)
	}
	if k == KindHead && r.Head.Version > Version {
		return 0, 0, &newerError{r.Head.Version, Version}
	}
	return k, at, nil // what a later version added behind is left out
}

func (r *Reader) decode(k Kind, at int64, d *decoder) {
	switch k {
	case KindHead:
		r.Head = Head{Version: int(d.Uint()), Mono: at, Wall: time.Unix(0, d.Int()), Sample: d.percent(),
			Redact: Redact(d.Byte()), Node: d.Text(), Build: d.Text(), Work: d.work()}
		if d.More() {
			r.Head.Knobs = d.Text()
		}
		if r.Head.Version < 1 || r.Head.Redact >= redactLimit {
			d.Fail()
		}
	case KindOpen:
		o := &r.Open
		*o = Open{At: at, Conn: d.Fixed64(), Proto: push.Proto(d.Byte())}
		f := d.Byte()
		o.Resume, o.Joined, o.Blocked, o.Deflate = f&1 != 0, f&2 != 0, f&4 != 0, f&8 != 0
		o.Poll, o.Age, o.RTT, o.Queued = d.time(), d.time(), d.time(), d.uint32()
		o.Users, o.Groups = d.texts(), d.texts()
		o.AllPositions = f&16 != 0
		if d.More() {
			o.TLS = TLS(d.Byte())
			o.GroupSizes = d.sizes(len(o.Groups))
		}
		if o.Proto >= push.ProtoCount || len(o.Users) == 0 {
			d.Fail()
		}
	case KindIn:
		r.In = In{At: at, Conn: d.Fixed64(), Data: d.Bytes()}
	case KindOut:
		r.Out = Out{At: at, Conn: d.Fixed64(), Blocked: d.Byte()&1 != 0, Frames: d.uint32(), Bytes: d.uint32(), Queued: d.uint32()}
	case KindPublish:
		p := &r.Publish
		*p = Publish{At: at, Class: push.Class(d.Byte()), TTL: d.time(), User: d.Text(), Group: d.Text(), ID: d.Text(), Key: d.Text(), Data: d.Bytes()}
		if d.More() {
			v := d.UintUpTo(2*math.MaxUint32 + 1)
			p.Arrival = Arrival{Messages: uint32(v >> 1), Batch: v&1 != 0}
		}
		if p.Class >= push.ClassCount {
			d.Fail()
		}
	case KindClose:
		r.Close = Close{At: at, Conn: d.Fixed64(), Reason: push.CloseReason(d.Byte())}
	case KindTorn:
		r.Torn = Torn{At: at, Conn: d.Fixed64(), Why: Drop(d.Byte()), User: d.Text()}
	case KindCount:
		r.count(at, d)
		r.Count.Work = d.work()
	case KindEnd:
		r.End = End{At: at, Reason: d.Text(), Detail: d.Text()}
	}
}

func (r *Reader) count(at int64, d *decoder) {
	c := &r.Count
	*c = Count{At: at, Sample: d.percent(), Torn: d.Uint(), Bytes: d.Uint()}
	kinds, drops := Kind(d.Byte()), Drop(d.Byte())
	for k := range kinds {
		seen, sent := d.Uint(), d.Uint()
		if k < KindLimit {
			c.Seen[k], c.Sent[k] = seen, sent
		}
		for why := range drops {
			if n := d.Uint(); k < KindLimit && why < DropLimit {
				c.Dropped[k][why] = n
			}
		}
	}
}

// decoder reads the fields of one record.
type decoder struct{ codec.Reader }

func (d *decoder) uint32() uint32 {
	return uint32(d.UintUpTo(math.MaxUint32))
}

func (d *decoder) time() time.Duration {
	return time.Duration(d.UintUpTo(math.MaxInt64))
}

func (d *decoder) percent() float64 { return float64(d.Uint()) / percentSteps }

func (d *decoder) texts() (list []string) {
	n := d.Count()
	if n > NamesMax {
		d.Fail()
		return nil
	}
	for range n {
		list = append(list, d.Text())
	}
	return list
}

// sizes reads a list that is empty, or has a number for each group.
func (d *decoder) sizes(groups int) (list []uint32) {
	n := d.Count()
	if n != 0 && n != groups {
		d.Fail()
		return nil
	}
	for range n {
		list = append(list, d.uint32())
	}
	return list
}
