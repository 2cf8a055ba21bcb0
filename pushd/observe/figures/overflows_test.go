package figures

import "testing"

func TestDropCountsAsOverflowOnlyIfTheHostHasHadOne(t *testing.T) {
	var o listenOverflows
	f := func(what string, drops, host, want uint64) {
		t.Helper()
		if got := o.update(drops, host); got != want {
			t.Errorf("%s: got %d, want %d", what, got, want)
		}
	}
	f("another program's queue was full", 0, 500, 0)
	f("a handshake packet is lost", 1, 500, 0)
	f("the node's queue is full", 41, 540, 40)
	f("both queues are full", 51, 900, 50)
}
