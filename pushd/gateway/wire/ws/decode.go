package ws

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Event is what a call of Next has found.
type Event uint8

// The events.
const (
	More  Event = iota // nothing yet: call again with more input after what is left
	Data               // a piece of a message, not the last; may be empty
	End                // the last piece, message complete; may be empty
	Ping               // payload to be sent back
	Pong               // payload as sent with a Ping
	Close              // payload as CloseCode reads it; everything after is ignored
)

var eventNames = [...]string{"more", "data", "end", "ping", "pong", "close"}

func (e Event) String() string { return eventNames[e] }

// Bounds of what a caller keeps of a connection's unconsumed input: a header
// that is not whole yet, or a whole control frame.
const (
	HeaderMax  = 14
	ControlMax = 6 + controlMax
)

const (
	flagFrame      = 1 << iota // inside a data frame's payload
	flagFin                    // that frame is the last of its message
	flagOpen                   // a message has begun and not ended
	flagBinary                 // the message, or the last one if none is open
	flagDone                   // a Close or an error was seen
	flagDeflate                // permessage-deflate was negotiated
	flagCompressed             // like flagBinary
)

// Decoder reads one client's frames from whatever pieces the socket gives. It
// has no pointers and 16 bytes, so that it can live in a connection's record;
// the zero value is ready.
type Decoder struct {
	left  uint32 // bytes of the frame's payload not seen yet
	total uint32 // bytes that the message's headers have claimed so far
	key   uint32 // masking key, turned to the next byte
	flags uint8
	text  partial
}

// Binary says whether the message of the last Data or End event is binary; it
// holds until the next message begins.
func (d *Decoder) Binary() bool { return d.flags&flagBinary != 0 }

// EnableDeflate records that permessage-deflate was negotiated.
func (d *Decoder) EnableDeflate() { d.flags |= flagDeflate }

// Deflate reports whether permessage-deflate was negotiated.
func (d *Decoder) Deflate() bool { return d.flags&flagDeflate != 0 }

// Compressed reports whether the message of the last Data or End event needs an Inflater.
func (d *Decoder) Compressed() bool { return d.flags&flagCompressed != 0 }

// checksText reports whether the payload of the open message must be UTF-8.
func (d *Decoder) checksText() bool { return d.flags&(flagBinary|flagCompressed) == 0 }

// Busy says whether a message has begun and not ended.
func (d *Decoder) Busy() bool { return d.flags&flagOpen != 0 }

// State is where the decoder is, for another process to go on with.
func (d *Decoder) State() [5]uint64 {
	t := d.text
	return [5]uint64{uint64(d.left), uint64(d.total), uint64(d.key), uint64(d.flags), uint64(t[0]) | uint64(t[1])<<8 | uint64(t[2])<<16}
}

// Resume goes on from a State. The key is as turned to the next byte, the flags are
// 1 in a frame, 2 its last, 4 in a message, 8 binary, 16 at an end, 32 deflate, 64 compressed.
func (d *Decoder) Resume(s [5]uint64) {
	*d = Decoder{uint32(s[0]), uint32(s[1]), uint32(s[2]), uint8(s[3]), partial{byte(s[4]), byte(s[4] >> 8), byte(s[4] >> 16)}}
}

// Next decodes the next event at the start of in and consumes n bytes. The
// caller repeats it with in[n:] until More, then keeps what is left (at most
// ControlMax-1 bytes) in front of the next input. payload lies within in,
// where it was unmasked in place. limit bounds a message in bytes and is
// checked as soon as a header claims more. Text that is not UTF-8 is an error
// as soon as the offending byte is seen. After Close or an error the rest is
// consumed and ignored.
func (d *Decoder) Next(in []byte, limit uint32) (ev Event, payload []byte, n int, err *Error) {
	if d.flags&flagDone != 0 {
		return More, nil, len(in), nil
	}
	if d.flags&flagFrame == 0 {
		h, err := parseHeader(in, d.flags&flagOpen != 0, d.Deflate(), d.room(limit))
		if err != nil {
			return d.fail(err)
		}
		if h.n == 0 {
			return More, nil, 0, nil
		}
		if h.control() {
			return d.control(in, h)
		}
		d.begin(h)
		n = h.n
	}
	return d.data(in, n)
}

// room is how many bytes the open message may still claim.
func (d *Decoder) room(limit uint32) uint64 {
	if d.flags&flagOpen == 0 {
		return uint64(limit)
	}
	return uint64(limit) - uint64(min(d.total, limit))
}

// begin enters a data frame.
func (d *Decoder) begin(h header) {
	if d.flags&flagOpen == 0 {
		d.total, d.text, d.flags = 0, partial{}, flagOpen|d.flags&flagDeflate
		if h.compressed {
			d.flags |= flagCompressed
		}
		if h.op == opBinary {
			d.flags |= flagBinary
		}
	}
	d.flags |= flagFrame
	if h.fin {
		d.flags |= flagFin
	}
	d.left, d.key = uint32(h.size), h.key
	d.total += uint32(h.size)
}

// data takes what in[at:] holds of the current frame's payload.
func (d *Decoder) data(in []byte, at int) (Event, []byte, int, *Error) {
	if len(in) == at && d.left > 0 {
		return More, nil, at, nil
	}
	take := min(uint64(len(in)-at), uint64(d.left))
	n := at + int(take)
	payload := in[at:n:n]
	d.key = unmask(payload, d.key)
	d.left -= uint32(take)
	if d.checksText() {
		var ok bool
		if d.text, ok = d.text.take(payload); !ok {
			return d.fail(errUTF8)
		}
	}
	if d.left > 0 {
		return Data, payload, n, nil
	}
	last := d.flags&flagFin != 0
	d.flags &^= flagFrame | flagFin
	if !last {
		return Data, payload, n, nil
	}
	if d.checksText() && d.text != (partial{}) {
		return d.fail(errUTF8)
	}
	d.flags &^= flagOpen
	return End, payload, n, nil
}

// control takes a control frame once it is whole.
func (d *Decoder) control(in []byte, h header) (Event, []byte, int, *Error) {
	n := h.n + int(h.size)
	if len(in) < n {
		return More, nil, 0, nil
	}
	payload := in[h.n:n:n]
	unmask(payload, h.key)
	switch h.op {
	case opPing:
		return Ping, payload, n, nil
	case opPong:
		return Pong, payload, n, nil
	}
	if err := checkClose(payload); err != nil {
		return d.fail(err)
	}
	d.flags |= flagDone
	return Close, payload, n, nil
}

func (d *Decoder) fail(err *Error) (Event, []byte, int, *Error) {
	d.flags |= flagDone
	return More, nil, 0, err
}

// checkClose validates a close payload (RFC 6455 section 5.5.1 and 7.4).
func checkClose(payload []byte) *Error {
	switch {
	case len(payload) == 0:
		return nil
	case len(payload) == 1:
		return errCloseLen
	case !validCode(CloseCode(payload)):
		return errCloseCode
	case !utf8.Valid(payload[2:]):
		return errCloseUTF8
	}
	return nil
}

// validCode says whether a code may stand in a Close frame: those of section
// 7.4.1 that are not reserved, 1012-1014 from the IANA registry, and the
// ranges for libraries and applications.
func validCode(code uint16) bool {
	switch {
	case code >= 1000 && code <= 1003, code >= 1007 && code <= 1014, code >= 3000 && code <= 4999:
		return true
	}
	return false
}

// CloseCode reads the code of a Close event's payload; 0 if it has none.
func CloseCode(payload []byte) uint16 {
	if len(payload) < 2 {
		return 0
	}
	return binary.BigEndian.Uint16(payload)
}

// header is one frame header from a client.
type header struct {
	op         byte
	fin        bool
	compressed bool
	size       uint64 // of the payload
	key        uint32
	n          int // bytes of the header itself; 0 while it is not whole
}

func (h header) control() bool { return h.op >= opClose }

// Error ends a connection: no frame is decoded after it.
type Error struct {
	Reason push.CloseReason // Protocol, UTF8 or Oversize
	Text   string           // for the log
}

func (e *Error) Error() string { return e.Text }

func protocol(text string) *Error { return &Error{push.CloseProtocol, text} }

// The violations. They are values, so that an attacker's frames make no garbage.
var (
	errRSV        = protocol("a reserved bit is set but no extension was negotiated")
	errOpcode     = protocol("reserved opcode")
	errUnmasked   = protocol("frame from the client is not masked")
	errControlFin = protocol("control frame is fragmented")
	errControlLen = protocol("control frame is longer than 125 bytes")
	errNested     = protocol("new message before the end of a fragmented message")
	errNothing    = protocol("continuation frame without a preceding fragment")
	errMinimal    = protocol("payload length is not in its shortest form")
	errSign       = protocol("payload length has its highest bit set")
	errCloseLen   = protocol("close payload is only one byte long")
	errCloseCode  = protocol("invalid close code")

	errUTF8      = &Error{push.CloseUTF8, "text message is not UTF-8"}
	errCloseUTF8 = &Error{push.CloseUTF8, "close reason is not UTF-8"}
	errOversize  = &Error{push.CloseOversize, "message is larger than the limit"}
)

// parseHeader reads the header at the start of in. What can be judged from the
// first byte is, before the second arrives; the length before the key.
// within says that a fragmented message is open, room how many bytes it may
// still grow by.
func parseHeader(in []byte, within, deflate bool, room uint64) (h header, err *Error) {
	if len(in) == 0 {
		return h, nil
	}
	h.op, h.fin = in[0]&0x0f, in[0]&fin != 0
	h.compressed = deflate && in[0]&rsv1 != 0 && (h.op == opText || h.op == opBinary)
	if err := checkFirst(in[0], h, within); err != nil || len(in) == 1 {
		return h, err
	}
	if in[1]&0x80 == 0 {
		return h, errUnmasked
	}
	n, err := h.length(in)
	if err != nil || n == 0 {
		return h, err
	}
	if !h.control() && h.size > room {
		return h, errOversize
	}
	if len(in) >= n+4 {
		h.key = binary.LittleEndian.Uint32(in[n:])
		h.n = n + 4
	}
	return h, nil
}

func checkFirst(b byte, h header, within bool) *Error {
	switch {
	case b&0x30 != 0 || b&rsv1 != 0 && !h.compressed:
		return errRSV
	case h.op > opBinary && h.op < opClose || h.op > opPong:
		return errOpcode
	case h.control():
		if !h.fin {
			return errControlFin
		}
	case h.op == opContinuation && !within:
		return errNothing
	case h.op != opContinuation && within:
		return errNested
	}
	return nil
}

// length reads the payload length and returns where the key begins, 0 while
// the length is not whole.
func (h *header) length(in []byte) (n int, err *Error) {
	short := in[1] & 0x7f
	if h.control() && short > controlMax {
		return 0, errControlLen
	}
	switch {
	case short < 126:
		h.size = uint64(short)
		return 2, nil
	case short == 126:
		if len(in) < 4 {
			return 0, nil
		}
		h.size = uint64(binary.BigEndian.Uint16(in[2:]))
		if h.size < 126 {
			return 0, errMinimal
		}
		return 4, nil
	}
	if len(in) < 10 {
		return 0, nil
	}
	h.size = binary.BigEndian.Uint64(in[2:])
	switch {
	case h.size>>63 != 0:
		return 0, errSign
	case h.size <= 0xffff:
		return 0, errMinimal
	}
	return 10, nil
}

// unmask applies the masking key to b in place (RFC 6455 section 5.3), eight
// bytes at a time, and returns the key turned to where the next byte of the
// payload needs it. key holds the four key bytes in little-endian order.
func unmask(b []byte, key uint32) uint32 {
	wide := uint64(key)<<32 | uint64(key)
	for len(b) >= 32 {
		xor8(b[0:8:8], wide)
		xor8(b[8:16:16], wide)
		xor8(b[16:24:24], wide)
		xor8(b[24:32:32], wide)
		b = b[32:]
	}
	for len(b) >= 8 {
		xor8(b[:8:8], wide)
		b = b[8:]
	}
	for i := range b {
		b[i] ^= byte(key)
		key = bits.RotateLeft32(key, -8)
	}
	return key
}

func xor8(b []byte, wide uint64) {
	binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)^wide)
}

// partial is the begin of a character that a later piece of the text ends, with
// zeros behind it.
type partial [utf8.UTFMax - 1]byte

// take judges the next piece. ok is false as soon as nothing valid can begin so.
func (p partial) take(b []byte) (next partial, ok bool) {
	if p != (partial{}) {
		var char [utf8.UTFMax]byte
		had := len(bytes.TrimRight(p[:], "\x00"))
		copy(char[:], p[:had])
		have := had + copy(char[had:], b)
		if !utf8.FullRune(char[:have]) {
			copy(next[:], char[:have])
			return next, true
		}
		r, size := utf8.DecodeRune(char[:have])
		if r == utf8.RuneError && size == 1 {
			return p, false
		}
		b = b[size-had:]
	}
	cut := len(b) - unfinished(b)
	copy(next[:], b[cut:])
	return next, utf8.Valid(b[:cut])
}

// unfinished is the number of bytes at the end of b that begin a character
// without ending it, 0 to 3.
func unfinished(b []byte) int {
	for n := 1; n <= 3 && n <= len(b); n++ {
		if tail := b[len(b)-n:]; utf8.RuneStart(tail[0]) {
			if utf8.FullRune(tail) {
				return 0
			}
			return n
		}
	}
	return 0
}
