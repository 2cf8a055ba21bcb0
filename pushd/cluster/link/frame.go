package link

import (
	"encoding/binary"
	"errors"
)

// A frame is a head and records, each behind its length as a uvarint. All numbers of
// the head are little-endian.
const (
	version  = 1
	headSize = 60

	flagAgain = 1 << 0 // send again what follows got: something is missing
	flagBye   = 1 << 1 // the sender ends; what it has not acknowledged it did not take
	flagHeir  = 1 << 2 // with it: another process goes on in its place
	flagQuiet = 1 << 3 // the sender needs no heartbeats; release 0.2.0 does
	flagProbe = 1 << 4 // respond at once
)

// head goes with every frame, and is written anew each time the frame is sent.
type head struct {
	flags  uint8
	life   uint64 // of the sender: drawn when it began
	to     uint64 // life that is spoken to; 0: whichever there is
	stream uint32 // of the sender, from 1; the next begins when it has given one up
	seq    uint64 // number of the frame in the stream, from 1; 0: it has no records
	of     uint32 // stream of the receiver that is acknowledged; 0 none
	got    uint64 // up to this frame
	room   uint32 // that the sender has left of inMax; all: nothing that came waits to be taken
	good   uint32 // ms that the frame may be taken after echo was told
	stamp  uint32 // clock of the sender, ms; wraps
	echo   uint32 // the last stamp that it has heard
}

var errFrame = errors.New("link: invalid frame or unsupported frame version")

func (h *head) put(b []byte) {
	le := binary.LittleEndian
	b[0], b[1], b[2], b[3] = version, h.flags, 0, 0 // Sender.Put fills in the fleet tag
	le.PutUint64(b[4:], h.life)
	le.PutUint64(b[12:], h.to)
	le.PutUint32(b[20:], h.stream)
	le.PutUint64(b[24:], h.seq)
	le.PutUint32(b[32:], h.of)
	le.PutUint64(b[36:], h.got)
	le.PutUint32(b[44:], h.room)
	le.PutUint32(b[48:], h.good)
	le.PutUint32(b[52:], h.stamp)
	le.PutUint32(b[56:], h.echo)
}

// parse takes a frame apart and makes sure that its records are whole.
func parse(b []byte) (h head, records []byte, err error) {
	if len(b) < headSize || b[0] != version {
		return h, nil, errFrame
	}
	le := binary.LittleEndian
	h = head{
		flags: b[1], life: le.Uint64(b[4:]), to: le.Uint64(b[12:]),
		stream: le.Uint32(b[20:]), seq: le.Uint64(b[24:]),
		of: le.Uint32(b[32:]), got: le.Uint64(b[36:]), room: le.Uint32(b[44:]),
		good: le.Uint32(b[48:]), stamp: le.Uint32(b[52:]), echo: le.Uint32(b[56:]),
	}
	records = b[headSize:]
	if h.life == 0 || h.stream == 0 || (h.seq == 0) != (len(records) == 0) {
		return h, nil, errFrame
	}
	for rest := records; len(rest) > 0; {
		n, size := binary.Uvarint(rest)
		if size <= 0 || n > uint64(len(rest)-size) {
			return h, nil, errFrame
		}
		rest = rest[size+int(n):]
	}
	return h, records, nil
}

// Records are those of one frame, in order.
type Records []byte

// Next takes the first record off; ok is false at the end. It is valid as long as the
// frame.
func (r *Records) Next() (record []byte, ok bool) {
	n, size := binary.Uvarint(*r)
	if size <= 0 {
		return nil, false
	}
	end := size + int(n)
	record = (*r)[size:end:end]
	*r = (*r)[end:]
	return record, true
}
