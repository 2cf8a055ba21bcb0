package cleaner

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// In each pass, the server loads every block that has surplus. So passes are as rare as the free space allows, and their
// cost for each written byte does not depend on the size of the store.
const (
	passBytesMin = 16 << 20
	// A store with few writes is cleaned at this average rate, in bytes per second, and at most every idleMin.
	idleRate = 256 << 10
	idleMin  = time.Minute
)

// space describes the log, in bytes.
type space struct{ used, limit int64 }

func spaceOf(info *jetstream.StreamInfo) space {
	return space{int64(info.State.Bytes), info.Config.MaxBytes}
}

// passBytes returns after how many written bytes the next pass is due.
func (s space) passBytes() int64 {
	return min(max(s.used/4, passBytesMin), max((s.limit-s.used)/4, s.limit/32))
}

func (s space) isDue(written int64, sinceLast time.Duration) bool {
	return written >= s.passBytes() || written > 0 && sinceLast >= max(idleMin, time.Duration(s.used/idleRate)*time.Second)
}

// blockInterval returns the pace of a pass. It hurries once the next pass is due.
func (s space) blockInterval(written int64) time.Duration {
	if written >= s.passBytes() {
		return 0
	}
	return streams.BlockInterval
}

// isThreatenedBy reports whether there is twice as much surplus as timely passes leave in a store that fills up.
func (s space) isThreatenedBy(surplusBytes int64) bool {
	return min(surplusBytes, s.used) > max((s.limit-s.used)/2, s.limit/16)
}
