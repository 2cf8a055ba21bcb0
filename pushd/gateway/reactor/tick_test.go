package reactor

import (
	"slices"
	"testing"
	"time"
)

func TestTicksAreSpreadOnlyIfLoopsOutnumberCores(t *testing.T) {
	const ms = time.Millisecond
	for cores, want := range map[int][]time.Duration{2: {0, 25 * ms, 50 * ms, 75 * ms}, 4: {0, 0, 0, 0}} {
		var got []time.Duration
		for i := range want {
			l := Loop{Config: Config{Index: i, Loops: len(want)}}
			got = append(got, l.tickOffset(cores))
		}
		if !slices.Equal(got, want) {
			t.Errorf("with %d cores, the offsets are %v, want %v", cores, got, want)
		}
	}
}
