package link

import (
	"bytes"
	"crypto/rand"
	"slices"
	"testing"
)

func TestCarrier(t *testing.T) {
	f := func(size, limit int, sent, own uint16, lose int, arrives bool) {
		t.Helper()
		frame := make([]byte, size)
		rand.Read(frame)
		frame[0] = version
		var r Receiver
		var got [][]byte
		n := 0
		s := Sender{Send: func(m []byte) error {
			if limit > 0 && len(m) > limit {
				t.Errorf("a message of %d bytes with a limit of %d", len(m), limit)
			}
			if n++; n == lose {
				return nil
			}
			if whole := r.Take("a", slices.Clone(m), own); whole != nil {
				got = append(got, whole)
			}
			return nil
		}}
		if err := s.Put(frame, sent, limit); err != nil || arrives != (len(got) == 1 && bytes.Equal(got[0], frame)) || !arrives && got != nil {
			t.Fatalf("%d frames arrive, %v", len(got), err)
		}
		if got = nil; lose > 0 && (s.Put(frame, sent, limit) != nil || len(got) != 1 || !bytes.Equal(got[0], frame)) {
			t.Fatal("the frame does not arrive when it is sent again")
		}
	}
	f(1000, 0, 7, 7, 0, true)
	f(1000, 1000, 7, 7, 0, true)
	f(1001, 1000, 7, 7, 0, true)
	f(1<<20+100, 1024, 7, 7, 0, true)
	f(1000, 1000, 0, 7, 0, true)
	f(1000, 1000, 8, 7, 0, false)
	f(5000, 1000, 8, 7, 0, false)
	for lose := 1; lose <= 6; lose++ {
		f(5000, 1000, 7, 7, lose, false)
	}
}

func FuzzReceiver(f *testing.F) {
	f.Add([]byte("\x02\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00a"), []byte("\x02\x00\x00\x00\x01\x00\x00\x00\x01\x00\x00\x00\x02\x00\x00\x00b"))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var r Receiver
		r.Take("a", first, 0)
		if frame := r.Take("a", second, 0); len(frame) > len(first)+len(second) {
			t.Errorf("%d bytes out of %d", len(frame), len(first)+len(second))
		}
	})
}
