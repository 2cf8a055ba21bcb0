// Package handover is what a running pushd and its successor say to each other:
// records of tagged fields, and the sockets that carry them and the descriptors.
// It knows nothing of what the records mean to either. docs/formats.md numbers
// the format, which two builds with other layouts of their state must both
// understand, forth and back.
package handover

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// Format is what this build writes. A build ignores the parts of a later format that it does not know, so the number
// grows only when that is not enough.
const Format = 3

// Must is the number from which on a field has to be understood: who does not know
// it cannot take over what it belongs to. Lower ones may be skipped.
const Must = 1000

// ErrUnknown tells that a record has a field that must be understood and is not.
var ErrUnknown = errors.New("the handover uses a newer format: it has a required field that this release does not know")

var errMalformed = errors.New("malformed record")

// Enc is a record under way. Zero values are not written: they are what a field has
// that is not there.
type Enc []byte

// Uint adds a number.
func (e *Enc) Uint(field int, v uint64) {
	if v != 0 {
		*e = protowire.AppendVarint(protowire.AppendTag(*e, protowire.Number(field), protowire.VarintType), v)
	}
}

// Bool adds the number 1 if v is set.
func (e *Enc) Bool(field int, v bool) { e.Uint(field, codec.Bit(v)) }

// Int adds a number that may be negative.
func (e *Enc) Int(field int, v int64) { e.Uint(field, codec.Zigzag(v)) }

// Float adds a number with a fraction.
func (e *Enc) Float(field int, v float64) { e.Uint(field, math.Float64bits(v)) }

// Bytes adds bytes.
func (e *Enc) Bytes(field int, v []byte) {
	if len(v) > 0 {
		*e = protowire.AppendBytes(protowire.AppendTag(*e, protowire.Number(field), protowire.BytesType), v)
	}
}

// Text adds text, also an empty one: in a list each counts.
func (e *Enc) Text(field int, v string) {
	*e = protowire.AppendString(protowire.AppendTag(*e, protowire.Number(field), protowire.BytesType), v)
}

// List adds numbers in one field.
func (e *Enc) List(field int, v ...uint64) {
	if len(v) == 0 {
		return
	}
	n := 0
	for _, x := range v {
		n += protowire.SizeVarint(x)
	}
	*e = protowire.AppendVarint(protowire.AppendTag(*e, protowire.Number(field), protowire.BytesType), uint64(n))
	*e = codec.AppendUints(*e, v...)
}

// Floats adds numbers of 32 bits in one field.
func (e *Enc) Floats(field int, v ...float32) {
	if len(v) == 0 {
		return
	}
	*e = protowire.AppendVarint(protowire.AppendTag(*e, protowire.Number(field), protowire.BytesType), uint64(4*len(v)))
	for _, x := range v {
		*e = protowire.AppendFixed32(*e, math.Float32bits(x))
	}
}

// Fields reads a record field by field. The records of an upgrade are declared instead; see the command generate.
type Fields struct {
	Num  int
	Uint uint64
	Raw  []byte // of bytes, text and lists; part of the record
	Err  error  // after Next was false
	rest []byte
}

// Read begins to read a record.
func Read(b []byte) Fields { return Fields{rest: b} }

// Next goes to the next field; false at the end or with Err.
func (f *Fields) Next() bool {
	if len(f.rest) == 0 || f.Err != nil {
		return false
	}
	num, kind, n := protowire.ConsumeTag(f.rest)
	if n < 0 {
		return f.fail()
	}
	f.rest = f.rest[n:]
	f.Num, f.Uint, f.Raw = int(num), 0, nil
	switch kind {
	case protowire.VarintType:
		f.Uint, n = protowire.ConsumeVarint(f.rest)
	case protowire.BytesType:
		f.Raw, n = protowire.ConsumeBytes(f.rest)
	default: // none of ours, but it can be skipped
		n = protowire.ConsumeFieldValue(num, kind, f.rest)
	}
	if n < 0 {
		return f.fail()
	}
	f.rest = f.rest[n:]
	return true
}

func (f *Fields) fail() bool {
	f.Err = errMalformed
	return false
}

// Skip passes over a field that this build does not know, unless it must.
func (f *Fields) Skip() { f.Err = cmp.Or(f.Err, f.Unknown()) }

// Unknown is for a field that this build does not know. It returns ErrUnknown if the field must be understood.
func (f *Fields) Unknown() error {
	if f.Num < Must {
		return nil
	}
	return fmt.Errorf("field %d: %w", f.Num, ErrUnknown)
}

// Int is the number as Enc.Int has written it.
func (f *Fields) Int() int64 { return codec.Unzigzag(f.Uint) }

// Float is the number as Enc.Float has written it.
func (f *Fields) Float() float64 { return math.Float64frombits(f.Uint) }

// Text is a copy of the text.
func (f *Fields) Text() string { return string(f.Raw) }

// List appends the numbers of the field to dst.
func (f *Fields) List(dst []uint64) []uint64 {
	for r := codec.NewReader(f.Raw); r.More(); {
		v := r.Uint()
		if r.Failed() {
			f.fail()
			break
		}
		dst = append(dst, v)
	}
	return dst
}

// Fill sets dst to the numbers of the field, as many as both have.
func (f *Fields) Fill(dst []uint64) { copy(dst, f.List(dst[:0:len(dst)])) }

// Floats appends the numbers of the field to dst.
func (f *Fields) Floats(dst []float32) []float32 {
	for b := f.Raw; len(b) >= 4; b = b[4:] {
		dst = append(dst, math.Float32frombits(binary.LittleEndian.Uint32(b)))
	}
	return dst
}
