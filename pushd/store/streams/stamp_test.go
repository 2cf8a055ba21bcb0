package streams

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"
)

func FuzzStamp(f *testing.F) {
	f.Add([]byte(`"user":"ann","data":1}`), uint64(0x0123456789abcdef))
	f.Add([]byte(nil), uint64(math.MaxUint64))
	f.Add([]byte(strings.Repeat("x", 100)), uint64(0))
	f.Add([]byte(strings.Repeat(" \t", 50)), uint64(0))
	f.Add([]byte(strings.Repeat(" ", 63)+"!"), uint64(0))
	f.Fuzz(func(t *testing.T, data []byte, stamp uint64) {
		if gotData, gotStamp := CutStamp(WithStamp(data, stamp)); !bytes.Equal(gotData, data) || gotStamp != stamp {
			t.Errorf("got %q and %#x, want %q and %#x", gotData, gotStamp, data, stamp)
		}
	})
}

func TestStampIsCompatibleWithEarlierReleases(t *testing.T) {
	tail := []byte(`"user":"ann","data":"` + strings.Repeat(" ", 100) + `"}`)
	if data, stamp := CutStamp(tail); !bytes.Equal(data, tail) || stamp != 0 {
		t.Errorf("a payload without a stamp became %q and %#x", data, stamp)
	}
	frame := append([]byte{'{'}, WithStamp(tail, 0xfedcba9876543210)...)
	if !json.Valid(frame) || bytes.ContainsAny(frame, "\r\n") {
		t.Errorf("an earlier release would send %q, which is not one line of JSON", frame)
	}
}
