package probe

import (
	"testing"
)

func TestMapping(t *testing.T) {
	f := func(line string, start, off, inode uint64, want bool) {
		t.Helper()
		s, o, i, ok := mapping(line)
		if ok != want || ok && (s != start || o != off || i != inode) {
			t.Errorf("%q: %#x %#x %d %v", line, s, o, i, ok)
		}
	}
	f("55d0c0a00000-55d0c0b00000 r-xp 00001000 fe:00 1234   /usr/bin/pushd (deleted)", 0x55d0c0a00000, 0x1000, 1234, true)
	f("55d0c0a00000-55d0c0b00000 r--p 00001000 fe:00 1234   /usr/bin/pushd", 0, 0, 0, false)
	f("55d0c0a00000-55d0c0b00000 r-xp 00000000 00:00 0 ", 0, 0, 0, false)
	f("", 0, 0, 0, false)
}
