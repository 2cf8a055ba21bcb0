// Package codec has the primitives of the project's binary formats: varints, little-endian
// 64-bit numbers, and byte strings that start with their length as a varint.
// A single number is written with encoding/binary.
package codec

import "encoding/binary"

// AppendUints appends each value as a varint.
func AppendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// AppendBytes appends the length of s, and then s.
func AppendBytes[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// Bit returns the number that Reader.Bool reads as v.
func Bit(v bool) uint64 {
	if v {
		return 1
	}
	return 0
}

// Zigzag maps 0, -1, 1, -2, … to 0, 1, 2, 3, …, so that small negative numbers have short varints.
func Zigzag(v int64) uint64 { return uint64(v<<1) ^ uint64(v>>63) }

// Unzigzag reverses Zigzag.
func Unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// Reader reads values from a record. After the first malformed or missing value it is empty and
// returns zeros, so a caller needs to check Failed only once. Byte slices alias the record.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a Reader of b.
func NewReader(b []byte) Reader { return Reader{rest: b} }

// More reports whether there are unread bytes.
func (r *Reader) More() bool { return len(r.rest) > 0 }

// Rest returns the unread bytes.
func (r *Reader) Rest() []byte { return r.rest }

// Fail marks the record as malformed.
func (r *Reader) Fail() { *r = Reader{failed: true} }

// Failed reports whether the record is malformed.
func (r *Reader) Failed() bool { return r.failed }

// Uint reads a varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// UintUpTo reads a varint, and fails if it exceeds limit.
func (r *Reader) UintUpTo(limit uint64) uint64 {
	v := r.Uint()
	if v > limit {
		r.Fail()
		return 0
	}
	return v
}

// Int reads a zigzag varint.
func (r *Reader) Int() int64 { return Unzigzag(r.Uint()) }

// Bool reads a varint, and reports whether it is not 0.
func (r *Reader) Bool() bool { return r.Uint() != 0 }

// Count reads the length of a list whose items have at least one byte each.
func (r *Reader) Count() int {
	n := r.Uint()
	if n > uint64(len(r.rest)) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Take reads n bytes.
func (r *Reader) Take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.Fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	b := r.Take(1)
	if b == nil {
		return 0
	}
	return b[0]
}

// Fixed64 reads a little-endian number of 8 bytes.
func (r *Reader) Fixed64() uint64 {
	b := r.Take(8)
	if b == nil {
		return 0
	}
	return binary.LittleEndian.Uint64(b)
}

// Bytes reads what AppendBytes has written.
func (r *Reader) Bytes() []byte { return r.Take(r.Uint()) }

// Text returns a copy of Bytes.
func (r *Reader) Text() string { return string(r.Bytes()) }
