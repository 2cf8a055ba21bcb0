package store

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

const patience = time.Minute // for what must come at last

// quick is for tests: heartbeats that a machine with other work still keeps.
func quick() Timing {
	return Timing{
		Heartbeat: 500 * time.Millisecond, Election: 500 * time.Millisecond, Lease: 450 * time.Millisecond,
		Retry: 10 * time.Millisecond, Health: 20 * time.Millisecond, Stable: 50 * time.Millisecond,
	}
}

var eventually = testwait.For(patience).Every(2 * time.Millisecond).Until
