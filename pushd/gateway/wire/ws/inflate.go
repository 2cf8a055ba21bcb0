package ws

import (
	"bytes"
	"compress/flate"
	"io"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Inflater decompresses the client messages of one loop. The zero value is ready.
type Inflater struct {
	reader io.ReadCloser
	input  []byte
	source bytes.Reader
	output bytes.Buffer
}

var (
	errDeflate  = protocol("compressed message is damaged")
	errInflated = &Error{push.CloseOversize, "decompressed message is larger than the limit"}
)

// finalBlock is an empty last block, after which the reader reports the end of the stream.
const finalBlock = "\x01\x00\x00\xff\xff"

// Inflate returns the content of a compressed message, which is valid until the next call. It stops
// decompressing after limit bytes.
func (i *Inflater) Inflate(message []byte, limit int64, binary bool) ([]byte, *Error) {
	i.input = append(append(i.input[:0], message...), flushMarker+finalBlock...)
	i.source.Reset(i.input)
	if i.reader == nil {
		i.reader = flate.NewReader(&i.source)
	} else {
		_ = i.reader.(flate.Resetter).Reset(&i.source, nil) // always nil
	}
	i.output.Reset()
	switch n, err := i.output.ReadFrom(io.LimitReader(i.reader, limit+1)); {
	case n > limit:
		return nil, errInflated
	case err != nil:
		return nil, errDeflate
	case !binary && !utf8.Valid(i.output.Bytes()):
		return nil, errUTF8
	}
	return i.output.Bytes(), nil
}
