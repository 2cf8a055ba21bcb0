package revocation

import (
	"sync"
	"time"
)

// readmissions remembers when this node first saw a user in a group after a revocation. It has a fixed size. Forgetting
// a readmission makes it seem later, which costs a gap and reveals nothing.
type readmissions struct {
	mu    sync.Mutex
	slots []readmission
}

type readmission struct {
	key uint64
	at  int64
}

const readmissionSlots = 1 << 16 // 1 MiB

// Absence is a time in which a user may have had no right to a group. Its ends are in µs since 1970.
type Absence struct{ From, To int64 }

// Readmitted must be called when a user has shown their right to a group. It returns their latest absence as this node
// knows it, or the zero value.
func (r *Record) Readmitted(user, group string) Absence {
	ended := max(r.RightsEnded(user, group), r.Known(Unfollow(user, group)).Stamp)
	if e := r.Known(Removal(user, group)); e.Effect == Lifted && e.Stamp > ended {
		return Absence{e.Stamp, e.Stamp} // the time of the removal is no longer known
	}
	if ended == 0 {
		return Absence{}
	}
	key := (&Entry{User: user, Subject: group, Stamp: ended}).hash()
	known := &r.readmissions
	known.mu.Lock()
	defer known.mu.Unlock()
	if known.slots == nil {
		known.slots = make([]readmission, readmissionSlots)
	}
	slot := &known.slots[key%readmissionSlots]
	if slot.key != key {
		*slot = readmission{key, max(ended, time.Now().UnixMicro())}
	}
	return Absence{ended, slot.at}
}

// SpreadMax is more than the clocks of two nodes may differ, plus the time in which a revocation reaches a connection.
const SpreadMax = 10 * time.Second
