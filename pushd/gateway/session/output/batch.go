package output

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

const (
	FramesPerWrite = 64
	bytesPerWrite  = 256 << 10
	// copyMax is the tail length up to which copying is cheaper than another
	// piece in writev.
	copyMax = 512
	// writesPerTurn bounds how long one backlog holds the loop.
	writesPerTurn = 4
)

// batch gathers the pieces of one write. Owned by the loop.
type batch struct {
	buf       []byte // heads, feet and small tails; never grown while pieces point into it
	iov       []unix.Iovec
	start     int // of the run in buf that is not in iov yet
	total     int
	frames    []int      // lengths of the message frames gathered
	positions []wire.Pos // of those, where messages are stored
	record    []byte     // see joined
	stamped   bool       // the frames need Positions.Stamp
	one       wire.Frame // the frame to encode: a local one would escape to the heap
}

func newBatch() batch {
	return batch{
		buf:    make([]byte, 0, FramesPerWrite*(wire.HeadMax+8+copyMax)),
		iov:    make([]unix.Iovec, 0, 2*FramesPerWrite+2),
		frames: make([]int, 0, FramesPerWrite),
	}
}

func (w *batch) reset() {
	w.buf, w.iov, w.frames = w.buf[:0], w.iov[:0], w.frames[:0]
	w.positions, w.start, w.total = w.positions[:0], 0, 0
}

func (w *batch) full() bool {
	return len(w.frames) == FramesPerWrite || w.total >= bytesPerWrite
}

// cut closes the run of copied bytes.
func (w *batch) cut() {
	if run := w.buf[w.start:]; len(run) > 0 {
		w.iov = append(w.iov, unix.Iovec{Base: &run[0], Len: uint64(len(run))})
		w.start = len(w.buf)
	}
}

func (w *batch) add(b []byte) {
	w.total += len(b)
	if len(b) <= copyMax {
		w.buf = append(w.buf, b...)
		return
	}
	w.cut()
	w.iov = append(w.iov, unix.Iovec{Base: unsafe.SliceData(b), Len: uint64(len(b))})
}

// joined copies the pieces together, as far as one record of TLS takes them.
func (w *batch) joined() []byte {
	w.record = w.record[:0]
	for _, v := range w.iov {
		b := unsafe.Slice(v.Base, v.Len)
		w.record = append(w.record, b[:min(len(b), tlsconn.RecordMax-len(w.record))]...)
	}
	return w.record
}

// frame adds one data frame without its first skip bytes.
func (w *batch) frame(codec wire.Codec, f *wire.Frame, skip int) {
	at := len(w.buf)
	head, foot := codec.Head(w.buf, f)
	w.buf = head
	n := len(head) - at
	w.frames = append(w.frames, n+len(f.Tail)+len(foot))
	cutHead := min(skip, n)
	if cutHead > 0 {
		copy(w.buf[at:], w.buf[at+cutHead:])
		w.buf = w.buf[:len(w.buf)-cutHead]
	}
	w.total += n - cutHead
	skip -= cutHead
	cutTail := min(skip, len(f.Tail))
	w.add(f.Tail[cutTail:])
	foot = foot[skip-cutTail:]
	w.buf = append(w.buf, foot...)
	w.total += len(foot)
}

// appendTo appends the bytes that writev would write.
func (w *batch) appendTo(all []byte) []byte {
	w.cut()
	for _, v := range w.iov {
		all = append(all, unsafe.Slice(v.Base, v.Len)...)
	}
	return all
}
