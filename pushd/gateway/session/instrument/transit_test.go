package instrument

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

func TestTransitOfAWatchedConnection(t *testing.T) {
	const ms = time.Millisecond
	all := transits{}
	all.count(1, slab.AgeOf(ms))
	all.glance(1, 0)
	all.count(1, slab.AgeOf(2*ms))
	all.count(1, slab.AgeOf(ms))
	all.count(2, slab.AgeOf(ms))
	if got := all.glance(1, 25); got != (Transit{Messages: 2, Sum: 3 * ms, Max: 2 * ms}) {
		t.Errorf("%+v", got)
	}
	if got := all.glance(1, 50); got != (Transit{Messages: 2, Sum: 3 * ms}) {
		t.Errorf("without further messages: %+v", got)
	}
	all.expire(51 + watchEndsMS)
	if len(all) > 0 {
		t.Error("the connection is still watched")
	}
}
