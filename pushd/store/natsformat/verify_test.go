package natsformat

import (
	"testing"
)

func FuzzFirstDamage(f *testing.F) {
	f.Add(append([]byte{40, 0, 0, 0x80}, make([]byte, 60)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		h := newHash("S-1")
		if scanBlock(b, h, func(int, []byte) {}) == nil && firstDamage(b, h) >= 0 {
			t.Error("a damaged block is recognized")
		}
		if kept := validRecords(b, h); validPrefix(kept, h) != len(kept) || len(kept) < validPrefix(b, h) {
			t.Error("the salvaged block is invalid or too short")
		}
		if validPrefix(b, h) == len(b) && !isSafeToLoad(b, h) {
			t.Error("an intact block is unsafe")
		}
		if at := firstDamage(b, h); at >= len(b) {
			t.Errorf("damage at %d of %d bytes", at, len(b))
		}
	})
}
