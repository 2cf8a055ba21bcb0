package output

import (
	"bytes"
	"testing"
	"unsafe"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/native"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// A frame may be taken up again behind any of its bytes.
func TestWriterTakesUpAFrameAnywhere(t *testing.T) {
	w := newBatch()
	f := func(p push.Proto, size, step int) {
		t.Helper()
		one := wire.Frame{Seq: 1000000, Pos: 77, Epoch: "epoch", Tail: bytes.Repeat([]byte("abcdefg"), size/7+1)[:size]}
		two := wire.Frame{Seq: 1000001, Tail: []byte("second")}
		encode := func(f *wire.Frame) []byte {
			head, foot := native.Protocols()[p].Codec.Head(nil, f)
			return append(append(head, f.Tail...), foot...)
		}
		first, second := encode(&one), encode(&two)
		for skip := 0; skip < len(first); skip += step {
			w.reset()
			w.frame(native.Protocols()[p].Codec, &one, skip)
			w.add([]byte("control"))
			w.frame(native.Protocols()[p].Codec, &two, 0)
			want := string(first[skip:]) + "control" + string(second)
			if got := w.appendTo(nil); string(got) != want || w.total != len(want) {
				t.Fatalf("%s of %d bytes from %d: %.80q (total %d), want %.80q", p, size, skip, got, w.total, want)
			}
			if len(w.frames) != 2 || w.frames[0] != len(first) || w.frames[1] != len(second) {
				t.Fatalf("%s of %d bytes from %d: lengths %v", p, size, skip, w.frames)
			}
		}
	}
	for _, p := range allProtos {
		for _, size := range []int{0, 1, 100, copyMax - 1, copyMax, copyMax + 1, 3 * copyMax} {
			f(p, size, 1)
		}
		f(p, 200<<10, 977)
	}
}

// What points into the buffer must not be left behind when it grows.
func TestWriterBufferNeverGrows(t *testing.T) {
	w := newBatch()
	at := unsafe.SliceData(w.buf)
	for _, p := range allProtos {
		for _, size := range []int{0, copyMax - 50, copyMax, copyMax + 1} {
			w.reset()
			f := wire.Frame{Seq: 1<<32 - 1, Pos: 1<<32 - 1, Epoch: "0123456789abcdef", Tail: make([]byte, size)}
			w.add(make([]byte, copyMax))
			for !w.full() {
				w.frame(native.Protocols()[p].Codec, &f, 0)
			}
			w.cut()
			if unsafe.SliceData(w.buf) != at {
				t.Fatalf("%s with tails of %d bytes: the buffer grew to %d", p, size, cap(w.buf))
			}
		}
	}
}

var allProtos = []push.Proto{push.ProtoWS, push.ProtoSSE, push.ProtoStream, push.ProtoPoll}
