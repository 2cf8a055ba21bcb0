package gobin

import (
	"os"
	"strings"
	"testing"
)

func TestOpenRefuses(t *testing.T) {
	f := func(what, path, want string) {
		t.Helper()
		file, err := os.Open(path)
		if err != nil {
			t.Skipf("%s: %v", what, err)
		}
		defer file.Close()
		if _, err := Open(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", what, err, want)
		}
	}
	f("C program", "/bin/sh", "not a Go program")
	f("text", "gobin_test.go", "not a Go program")
}

func TestScanRefuses(t *testing.T) {
	f := func(code []byte, want string) {
		t.Helper()
		if s, err := scanAMD64(0x1000, code); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("% x: %+v, %v, want %q", code, s, err, want)
		}
	}
	f([]byte{0x90, 0xc3}, "does not begin with the instruction push")
	f([]byte{0xc3, 0x55, 0xc3}, "does not begin with the instruction push")                            // a push behind a return
	f([]byte{0xe8, 0, 0, 0, 0, 0x55, 0xc3}, "does not begin with the instruction push")                // behind a call
	f([]byte{0x48, 0xb8, 0x55, 0, 0, 0, 0, 0, 0, 0, 0xc3}, "does not begin with the instruction push") // inside an instruction
	f([]byte{0x55, 0x90}, "no return instruction")
	f([]byte{0x55, 0x06}, "unknown instruction")
	if s, err := scanAMD64(0x1000, []byte{0x90, 0x55, 0xc3, 0x90, 0xc3}); err != nil || s.Entry != 0x1001 || len(s.Returns) != 2 || s.Returns[1] != 0x1004 {
		t.Errorf("%+v, %v", s, err)
	}
}

// FuzzLineTable wants no panic whatever a file holds.
func FuzzLineTable(f *testing.F) {
	f.Add([]byte{0xf1, 0xff, 0xff, 0xff, 0, 0, 1, 8}, uint32(0))
	f.Fuzz(func(t *testing.T, raw []byte, off uint32) {
		tab, err := newLineTable(raw, raw)
		if err != nil {
			return
		}
		for _, fr := range tab.frames(off) {
			if len(fr.Func) > len(raw) {
				t.Errorf("a name longer than the file: %q", fr.Func)
			}
		}
	})
}
