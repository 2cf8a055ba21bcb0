package manager

import (
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/units"
)

// After a crash, the NATS server indexes every block again. It keeps each block's index for two minutes, and has no
// setting for that. These sizes come from scripts/bench-returning.py.
const (
	recoveryPerMessage  = 70
	recoveryPerReceiver = 130
	recoveryBase        = 50 << 20
)

// memoryShortage describes a replica that will soon be too large to open after a crash, or returns "". limit is that
// of the node's control group, or 0.
func memoryShortage(s *jetstream.StreamState, limit int64) string {
	need := int64(recoveryBase + recoveryPerMessage*s.Msgs + recoveryPerReceiver*s.NumSubjects)
	if limit == 0 || need <= limit/5*4 {
		return ""
	}
	return fmt.Sprintf("after a crash, opening the store would need about %s, and the node's memory limit is %s: raise that limit, or lower inbox.bytes_max",
		units.Bytes(need), units.Bytes(limit))
}
