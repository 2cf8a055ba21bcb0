package ws

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

func textTail(r *rand.Rand, size int) []byte {
	tail := []byte(`"data":"`)
	for len(tail) < size {
		tail = fmt.Appendf(tail, "word%d ", r.IntN(50))
	}
	return append(tail, `"}`...)
}

func encodeWith(d *Deflater, seq uint32, tail []byte) []byte {
	f := wire.Frame{Seq: seq, Tail: tail}
	head, _ := d.Head(Codec{}, []byte("before"), &f)
	return append(head[len("before"):], f.Tail...)
}

// payloadOf strips the header of a frame from the server.
func payloadOf(t *testing.T, frame []byte) []byte {
	for _, n := range []int{2, 4, 10} {
		if bytes.Equal(frame[:n], appendHeader(nil, frame[0], len(frame)-n)) {
			return frame[n:]
		}
	}
	t.Fatalf("header % x does not fit a frame of %d bytes", frame[:10], len(frame))
	return nil
}

// A frame inflates to the uncompressed frame, and does not depend on what was compressed before it.
func TestDeflatedFrames(t *testing.T) {
	testsize.SkipUnderRace(t)
	r := rand.New(rand.NewPCG(1, 2))
	var used Deflater
	var inflater Inflater
	for i := range 600 {
		tail := textTail(r, r.IntN(1<<(4+r.IntN(16))))
		frame := encodeWith(&used, uint32(i+1), tail)
		if compressed := frame[0]&rsv1 != 0; compressed != (len(tail) >= deflateMin) {
			t.Fatalf("tail of %d bytes: compressed is %v", len(tail), compressed)
		} else if !compressed {
			continue
		}
		want := append(wire.AppendDataHead(nil, &wire.Frame{Seq: uint32(i + 1)}), tail...)
		if got, err := inflater.Inflate(payloadOf(t, frame), int64(len(want)), false); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("tail of %d bytes: inflated to %d bytes, %v", len(tail), len(got), err)
		}
		if i%10 == 0 && !bytes.Equal(frame, encodeWith(new(Deflater), uint32(i+1), tail)) {
			t.Fatalf("tail of %d bytes: a new Deflater encodes it differently", len(tail))
		}
		if used.bytes > cacheBytesMax+2<<20 {
			t.Fatalf("the cache holds %d bytes", used.bytes)
		}
	}
}

func TestRandomTailStaysUncompressed(t *testing.T) {
	tail := make([]byte, 1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(tail)
	if frame := encodeWith(new(Deflater), 1, tail); frame[0]&rsv1 != 0 || !bytes.HasSuffix(frame, tail) {
		t.Errorf("frame starts with % x", frame[:4])
	}
}

// Each compression allocates, so no allocation means that the cached tail was used.
func TestBroadcastIsCompressedOnce(t *testing.T) {
	var d Deflater
	tail, buf := textTail(rand.New(rand.NewPCG(1, 2)), 2000), make([]byte, 0, 256)
	f := new(wire.Frame)
	if n := testing.AllocsPerRun(100, func() {
		*f = wire.Frame{Seq: f.Seq + 1, Tail: tail}
		d.Head(Codec{}, buf, f)
	}); n != 0 || len(f.Tail) >= len(tail)/2 {
		t.Errorf("%v allocations per receiver, and a tail of %d bytes", n, len(f.Tail))
	}
}

func TestInflateRefuses(t *testing.T) {
	var d Deflater
	var inflater Inflater
	d.lookup(nil)
	d.lookup([]byte("x"))
	for _, c := range []struct {
		message []byte
		want    *Error
	}{
		{d.compress(bytes.Repeat([]byte("a"), 1001)), errInflated},
		{d.compress(make([]byte, 8<<20)), errInflated},
		{d.compress([]byte(strings.Repeat("a", 500) + "\xff")), errUTF8},
		{[]byte("\x07damaged"), errDeflate},
		{d.compress(bytes.Repeat([]byte("a"), 1000)), nil},
	} {
		if _, err := inflater.Inflate(c.message, 1000, false); err != c.want {
			t.Errorf("message of %d bytes: %v, want %v", len(c.message), err, c.want)
		}
	}
	if size := inflater.output.Cap(); size > 8000 {
		t.Errorf("the output buffer grew to %d bytes", size)
	}
}

func TestReservedBitNeedsDeflate(t *testing.T) {
	frame := func(first byte, payload string) string {
		return string([]byte{first, 0x80 | byte(len(payload)), 0, 0, 0, 0}) + payload
	}
	for _, c := range []struct {
		negotiated bool
		stream     string
		want       *Error
		compressed bool
	}{
		{false, frame(fin|rsv1|opText, "a"), errRSV, false},
		{true, frame(fin|rsv1|opText, "\xff"), nil, true},
		{true, frame(rsv1|opText, "\xff") + frame(fin|opPing, "") + frame(fin, "\xff"), nil, true},
		{true, frame(fin|rsv1|opText, "a") + frame(fin|opText, "a"), nil, false},
		{true, frame(fin|rsv1|opText, "a") + frame(fin|opText, "\xff"), errUTF8, false},
		{true, frame(rsv1|opText, "a") + frame(fin|rsv1, "a"), errRSV, true},
		{true, frame(fin|rsv1|opPing, ""), errRSV, false},
	} {
		var d Decoder
		if c.negotiated {
			d.EnableDeflate()
		}
		var err *Error
		for in, n := []byte(c.stream), 0; len(in) > 0 && err == nil; in = in[n:] {
			_, _, n, err = d.Next(in, 100)
		}
		if err != c.want || d.Compressed() != c.compressed || d.Deflate() != c.negotiated {
			t.Errorf("%q: error %v, compressed %v, negotiated %v", c.stream, err, d.Compressed(), d.Deflate())
		}
	}
}

func FuzzInflate(f *testing.F) {
	f.Add([]byte("\xf2\x48\xcd\xc9\xc9\x07\x00"))
	f.Fuzz(func(t *testing.T, message []byte) {
		var inflater Inflater
		if got, _ := inflater.Inflate(message, 100, true); len(got) > 100 {
			t.Errorf("%d bytes", len(got))
		}
		if got, err := inflater.Inflate([]byte("\xf2\x48\xcd\xc9\xc9\x07\x00"), 100, false); err != nil || string(got) != "Hello" {
			t.Errorf("the next message is %q, %v", got, err)
		}
	})
}
