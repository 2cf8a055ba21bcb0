package swarm

import (
	"bytes"
	"compress/flate"
	"errors"
	"io"
	"slices"
)

// compressedBit is RSV1 in the first byte of a frame (RFC 7692).
const compressedBit = 0x40

// inflater decompresses messages that share no context. The zero value is ready.
type inflater struct {
	source bytes.Reader
	reader io.Reader
	plain  []byte
}

// inflate returns up to limit bytes, which are valid until the next call. The message may be truncated.
func (f *inflater) inflate(message []byte, limit int) (plain []byte, ok bool) {
	f.source.Reset(message)
	if f.reader == nil {
		f.reader = flate.NewReader(&f.source)
	}
	_ = f.reader.(flate.Resetter).Reset(&f.source, nil) // never fails
	f.plain = slices.Grow(f.plain[:0], limit)[:limit]
	n, err := io.ReadFull(f.reader, f.plain)
	return f.plain[:n], err == nil || errors.Is(err, io.ErrUnexpectedEOF) // a message has no final block
}
