// Package storebackup reads and writes the file of pushctl store backup.
//
// The file begins with the line "pushfleet store backup VERSION" and a line with a Header in JSON.
// Each record is its kind (1 byte), then Seq, ID, Time and Until as varints, then Name and Data,
// each after its length as a varint. A zero byte ends the records, and the SHA-256 of all bytes up
// to and including that byte ends the file.
package storebackup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// Version is the newest format. Only a backup with Header.Edits has it, and others have version 1.
const Version = 2

// ExitIncomplete is the exit status of pushd export-store if its backup is valid, but lacks damaged records.
const ExitIncomplete = 3

const (
	firstLine  = "pushfleet store backup %d\n"
	nameMax    = 64 << 10
	dataMax    = 64 << 20 // the largest payload that a NATS server can be set to take
	bufferSize = 64 << 10
)

// Errors of a Reader.
var (
	ErrForeign   = errors.New("the file is not a backup of the message store")
	ErrTruncated = errors.New("the backup is incomplete")
	ErrDamaged   = errors.New("the backup is damaged")
	ErrNewer     = errors.New("the backup has a newer format")
)

// Header describes a backup.
type Header struct {
	Created time.Time `json:"created"`
	Node    string    `json:"node"`
	Records uint64    `json:"records"` // an estimate, for progress
	// TicketKeys let a restored store accept the positions that clients have kept.
	TicketKeys []string `json:"ticket_keys,omitempty"`
	// Edits says that messages may be edits, which a reader of version 1 would restore as new messages.
	Edits bool `json:"edits,omitempty"`
}

// Kind says what a record holds.
type Kind byte

// The kinds. Of several records with the same name, other than messages, the last one counts.
const (
	UserMessage  Kind = 1 + iota // Data is the end of a frame
	GroupMessage                 // likewise
	Ack                          // Data is the JSON of the user's acknowledgement
	Follows                      // Data is the JSON of the user's groups
	Job                          // Data is the JSON of package jobs
)

// IsMessage reports whether records of the kind are messages.
func (k Kind) IsMessage() bool { return k == UserMessage || k == GroupMessage }

// Record is one item of the store. The numbers are set for messages only, which come in the order of Seq.
type Record struct {
	Kind  Kind
	Seq   uint64 // position in the store that was backed up
	ID    uint64 // stays the same when the message is restored
	Time  int64  // when the message was first stored, in ns since 1970
	Until int64  // ms since 1970 after which the message is not sent; 0 means never
	Name  string // user, group or key
	Data  []byte
}

// Counts are the numbers of records in a backup.
type Counts struct {
	Messages   uint64 `json:"messages"`
	Acks       uint64 `json:"acknowledgements"`
	Follows    uint64 `json:"follows"`
	JobRecords uint64 `json:"job_records"`
}

// Add counts a record.
func (c *Counts) Add(k Kind) {
	switch k {
	case UserMessage, GroupMessage:
		c.Messages++
	case Ack:
		c.Acks++
	case Follows:
		c.Follows++
	case Job:
		c.JobRecords++
	}
}

// Total is the number of all records.
func (c Counts) Total() uint64 { return c.Messages + c.Acks + c.Follows + c.JobRecords }

// Writer writes a backup. The backup is valid only after Close.
type Writer struct {
	to   io.Writer
	out  *bufio.Writer
	sum  hash.Hash
	head []byte
}

// NewWriter writes the beginning of a backup to w.
func NewWriter(w io.Writer, h Header) (*Writer, error) {
	sum := sha256.New()
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), bufferSize)
	version := 1
	if h.Edits {
		version = Version
	}
	fmt.Fprintf(out, firstLine, version)
	err := json.NewEncoder(out).Encode(h)
	return &Writer{to: w, out: out, sum: sum}, errors.Join(err, out.Flush())
}

// Write adds a record.
func (w *Writer) Write(r *Record) error {
	b := append(w.head[:0], byte(r.Kind))
	b = codec.AppendUints(b, r.Seq, r.ID, uint64(r.Time), uint64(r.Until))
	w.head = binary.AppendUvarint(codec.AppendBytes(b, r.Name), uint64(len(r.Data)))
	_, _ = w.out.Write(w.head) // the next write returns the error again
	_, err := w.out.Write(r.Data)
	return err
}

// Close writes the end of the backup. It does not close the underlying writer.
func (w *Writer) Close() error {
	_ = w.out.WriteByte(0) // Flush returns the error again
	if err := w.out.Flush(); err != nil {
		return err
	}
	_, err := w.to.Write(w.sum.Sum(nil))
	return err
}

// Read calls each for every record of a backup, and verifies the checksum at the end. So each may
// be given records of a backup that turns out to be damaged. A record is valid until each returns.
func Read(from io.Reader, each func(*Header, *Record) error) (h Header, c Counts, err error) {
	in := &reader{in: bufio.NewReaderSize(from, bufferSize), sum: sha256.New()}
	if h, err = in.header(); err != nil {
		return h, c, err
	}
	var r Record
	for last := uint64(0); ; {
		if in.record(&r); in.err != nil {
			return h, c, in.err
		}
		if r.Kind == 0 {
			return h, c, in.end()
		}
		if r.Kind.IsMessage() {
			if r.Seq <= last {
				return h, c, fmt.Errorf("%w: its messages are out of order", ErrDamaged)
			}
			last = r.Seq
		}
		if c.Add(r.Kind); each == nil {
			continue
		}
		if err := each(&h, &r); err != nil {
			return h, c, err
		}
	}
}

// reader keeps its first error, after which it reads nothing.
type reader struct {
	in   *bufio.Reader
	sum  hash.Hash
	name []byte
	err  error
}

func (r *reader) fail(err error) {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		err = ErrTruncated
	}
	if r.err == nil {
		r.err = err
	}
}

func (r *reader) line() []byte {
	line, err := r.in.ReadSlice('\n')
	if r.sum.Write(line); err != bufio.ErrBufferFull {
		r.fail(err)
	}
	return line
}

func (r *reader) header() (h Header, err error) {
	var version int
	if _, err := fmt.Sscanf(string(r.line()), firstLine, &version); r.err != nil && r.err != ErrTruncated {
		return h, r.err
	} else if err != nil || version < 1 {
		return h, ErrForeign
	}
	if version > Version {
		return h, fmt.Errorf("%w: the file has version %d, but this release supports only up to version %d; restore it with a newer release", ErrNewer, version, Version)
	}
	if json.Unmarshal(r.line(), &h) != nil {
		r.fail(fmt.Errorf("%w: its header is not valid", ErrDamaged))
	}
	return h, r.err
}

// number reads a varint of at most limit.
func (r *reader) number(limit uint64) uint64 {
	if r.err != nil {
		return 0
	}
	b, err := r.in.Peek(binary.MaxVarintLen64)
	n, size := binary.Uvarint(b)
	switch {
	case size == 0 && err != nil:
		r.fail(err)
		return 0
	case size <= 0 || n > limit:
		r.fail(fmt.Errorf("%w: a record is not valid", ErrDamaged))
		return 0
	}
	r.sum.Write(b[:size])
	_, _ = r.in.Discard(size) // these bytes are in the buffer
	return n
}

func (r *reader) bytes(buffer []byte, limit uint64) []byte {
	n := int(r.number(limit))
	buffer = slices.Grow(buffer[:0], n)[:n]
	_, err := io.ReadFull(r.in, buffer)
	r.fail(err)
	r.sum.Write(buffer)
	return buffer
}

func (r *reader) record(to *Record) {
	if to.Kind = Kind(r.number(uint64(Job))); to.Kind == 0 {
		return
	}
	const unlimited = 1<<64 - 1
	to.Seq, to.ID, to.Time, to.Until = r.number(unlimited), r.number(unlimited), int64(r.number(unlimited)), int64(r.number(unlimited))
	r.name = r.bytes(r.name, nameMax)
	to.Name, to.Data = string(r.name), r.bytes(to.Data, dataMax)
}

func (r *reader) end() error {
	rest, err := io.ReadAll(io.LimitReader(r.in, sha256.Size+1))
	switch {
	case err != nil:
		r.fail(err)
	case len(rest) < sha256.Size:
		r.fail(ErrTruncated)
	case !bytes.Equal(rest, r.sum.Sum(nil)):
		r.fail(fmt.Errorf("%w: its checksum does not match", ErrDamaged))
	}
	return r.err
}
