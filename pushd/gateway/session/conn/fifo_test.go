package conn

import "testing"

func TestFifo(t *testing.T) {
	var f FIFO[int]
	next := 0
	for i := range 10_000 {
		for f.Push(i); f.Len() > 100; next++ {
			if got := f.Pop(); got != next {
				t.Fatalf("%d came, want %d", got, next)
			}
		}
	}
	if cap(f.list) > 8192 {
		t.Errorf("room for %d to hold 100", cap(f.list))
	}
	for range 10 * fifoKept {
		f.Push(0)
	}
	for f.Len() > 0 {
		f.Pop()
	}
	if cap(f.list) > fifoKept {
		t.Errorf("room for %d when nothing waits", cap(f.list))
	}
}
