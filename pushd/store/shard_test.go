package store

import (
	"math"
	"testing"
	"time"
)

func TestPositionsNameTheirShard(t *testing.T) {
	for _, year := range []int{2000, 2026, 2060} {
		now := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
		if got := Shard(0).FirstPosition(now); got != uint64(now.UnixMicro()) {
			t.Errorf("the main shard begins at %d in %d", got, year)
		}
		for s := range Shard(ShardCount) {
			if first := s.FirstPosition(now); ShardOf(first-1) != s || ShardOf(first+1e12) != s || first+1e12 >= 1<<53 {
				t.Errorf("shard %d begins at %d in %d", s, first, year)
			}
		}
	}
	if got := ShardOf(math.MaxUint64); got != ShardCount {
		t.Errorf("an invented position is in shard %d", got)
	}
}
