package receipt

import (
	"sync/atomic"
	"testing"
)

func TestChargesAreRefunded(t *testing.T) {
	var a, b atomic.Int64
	expect := func(wantA, wantB int64) {
		t.Helper()
		if a.Load() != wantA || b.Load() != wantB {
			t.Fatalf("the budgets are %d and %d, want %d and %d", a.Load(), b.Load(), wantA, wantB)
		}
	}
	r := NewTable(1).Open()
	r.Charge(&a, 100)
	expect(0, 0)
	r.Expect(4)
	r.Charge(&a, 100)
	r.Settle(Stored, 1)
	expect(75, 0)
	r.Charge(&b, 5)
	expect(0, 80)
	r.Settle(Stored, 9)
	expect(0, 0)
	r.Expect(1)
	r.Charge(&b, 5)
	r.Close()
	r.Settle(Stored, 1)
	expect(0, 0)
}
