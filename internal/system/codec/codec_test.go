package codec

import (
	"fmt"
	"strings"
	"testing"
)

const sample = "\xac\x02\x03\x01\x02hi\x07\x00\x00\x00\x00\x00\x00\x00\xff"

func readSample(r *Reader) string {
	return fmt.Sprintln(r.UintUpTo(300), r.Int(), r.Bool(), r.Text(), r.Fixed64(), r.Byte())
}

func TestSample(t *testing.T) {
	if b := AppendBytes(AppendUints(nil, 300, Zigzag(-2), Bit(true)), "hi"); string(b) != sample[:7] {
		t.Errorf("wrote %q", b)
	}
	r := NewReader([]byte(sample))
	if got := readSample(&r); got != "300 -2 true hi 7 255\n" || r.Failed() || r.More() {
		t.Errorf("read %s, and the reader is %+v", got, r)
	}
}

func TestMalformed(t *testing.T) {
	f := func(record string) {
		t.Helper()
		r := NewReader([]byte(record))
		readSample(&r)
		if !r.Failed() || r.More() {
			t.Errorf("%q: the reader is %+v", record, r)
		}
	}
	for n := range len(sample) {
		f(sample[:n])
	}
	f("\xad" + sample[1:])
	f(strings.Repeat("\xff", 30))
}

func FuzzReader(f *testing.F) {
	f.Add([]byte("\x01" + sample))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := NewReader(b)
		if n := r.Count(); n < 0 || n > len(r.Rest()) {
			t.Errorf("%d items in %d bytes", n, len(r.Rest()))
		}
		readSample(&r)
		if r.Failed() && r.More() {
			t.Error("a failed reader has bytes left")
		}
	})
}
