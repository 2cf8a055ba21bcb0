package slab

import (
	"testing"
	"time"
)

func TestAgeIsPrecise(t *testing.T) {
	for d := time.Microsecond; d < 24*time.Hour; d += d/7 + time.Microsecond {
		if got := AgeOf(d).Duration(); got > d || d-got > d/1000+time.Microsecond {
			t.Errorf("%s becomes %s", d, got)
		}
	}
	if AgeOf(-time.Second) != 0 || AgeOf(1<<63-1) != 1<<16-1 {
		t.Error("values out of range are not clamped")
	}
}
