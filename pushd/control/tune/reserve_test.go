package tune

import "testing"

func TestReserveFollowsTheScannedHeap(t *testing.T) {
	for _, c := range []struct {
		percent       int
		live, scanned uint64 // MiB
		want          int
	}{{200, 0, 0, 200}, {200, 4, 1, 200}, {200, 100, 100, 200}, {200, 100, 150, 200}, {200, 100, 20, 50}, {200, 1000, 1, 10}, {5, 100, 100, 5}} {
		if got := scale(c.percent, c.live<<20, c.scanned<<20); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
