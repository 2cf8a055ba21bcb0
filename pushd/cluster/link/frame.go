package link

import (
	"encoding/binary"
	"errors"

	"github.com/pushfleet/pushfleet/internal/system/codec"
)

// A frame is a head followed by records, each with its length in front as a uvarint. The numbers of the
// head are little-endian.
const (
	version  = 1
	headSize = 60

	flagResend    = 1 << 0 // the frames after ack are missing
	flagClose     = 1 << 1 // the sender closes the link, and has handled no frame after ack
	flagSuccessor = 1 << 2 // with flagClose: another process takes over
	flagProbe     = 1 << 4 // respond at once
	flagDirect    = 1 << 6 // the sender has just had a frame of the receiver on the direct path
)

// head goes with every frame, and is written anew each time the frame is sent.
type head struct {
	flags     uint8
	from      uint64 // the sender's incarnation, which is random
	to        uint64 // the receiver's incarnation; 0 if unknown
	stream    uint32 // of the sender; it rises after each failure
	seq       uint64 // of the frame in the stream, from 1; 0 without records
	ackStream uint32 // the receiver's stream that ack refers to; 0 for none
	ack       uint64 // the last frame that the sender has handled
	window    uint32 // the sender's free part of inMax
	ttl       uint32 // the frame expires this many ms after echo
	stamp     uint32 // the sender's clock
	echo      uint32 // the receiver's clock; see remote.describe
}

var errFrame = errors.New("link: invalid frame or unsupported frame version")

func (h *head) put(b []byte) {
	le := binary.LittleEndian
	b[0], b[1], b[2], b[3] = version, h.flags, 0, 0 // Sender.Put fills in the fleet tag
	le.PutUint64(b[4:], h.from)
	le.PutUint64(b[12:], h.to)
	le.PutUint32(b[20:], h.stream)
	le.PutUint64(b[24:], h.seq)
	le.PutUint32(b[32:], h.ackStream)
	le.PutUint64(b[36:], h.ack)
	le.PutUint32(b[44:], h.window)
	le.PutUint32(b[48:], h.ttl)
	le.PutUint32(b[52:], h.stamp)
	le.PutUint32(b[56:], h.echo)
}

// frame returns a new frame with a copy of the records.
func (h *head) frame(records []byte) []byte {
	b := make([]byte, headSize, headSize+len(records))
	h.put(b)
	return append(b, records...)
}

// parse takes a frame apart and makes sure that its records are whole.
func parse(b []byte) (h head, records []byte, err error) {
	if len(b) < headSize || b[0] != version {
		return h, nil, errFrame
	}
	le := binary.LittleEndian
	h = head{
		flags: b[1], from: le.Uint64(b[4:]), to: le.Uint64(b[12:]),
		stream: le.Uint32(b[20:]), seq: le.Uint64(b[24:]),
		ackStream: le.Uint32(b[32:]), ack: le.Uint64(b[36:]), window: le.Uint32(b[44:]),
		ttl: le.Uint32(b[48:]), stamp: le.Uint32(b[52:]), echo: le.Uint32(b[56:]),
	}
	records = b[headSize:]
	if h.from == 0 || h.stream == 0 || (h.seq == 0) != (len(records) == 0) {
		return h, nil, errFrame
	}
	r := codec.NewReader(records)
	for r.More() {
		r.Bytes()
	}
	if r.Failed() {
		return h, nil, errFrame
	}
	return h, records, nil
}

// Records are those of one frame, in order.
type Records []byte

// Next takes the first record off; ok is false at the end. It is valid as long as the
// frame.
func (r *Records) Next() (record []byte, ok bool) {
	reader := codec.NewReader(*r)
	record = reader.Bytes()
	*r = reader.Rest()
	return record, !reader.Failed()
}
