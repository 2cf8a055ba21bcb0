package inbox

import (
	"sync/atomic"
	"time"
)

// heard knows when groups were last sent something, so that nobody asks the store for
// those that were not.
type heard struct {
	from     atomic.Uint64 // from here on it knows of all messages
	newest   [heardSlots]atomic.Uint64
	storedAt [heardSlots]atomic.Int64 // of newest, ns since 1970
}

const heardSlots = 1 << 12

func (h *heard) note(group []byte, seq uint64, storedAt int64) {
	h.at(group).Store(seq)
	h.storedAt[Hash(group)%heardSlots].Store(storedAt)
}

// after reports whether the node may have read a message to a group that was stored after a time.
func (h *heard) after(group string, t time.Time) bool {
	return h.storedAt[Hash([]byte(group))%heardSlots].Load() > t.UnixNano()
}

func (h *heard) at(group []byte) *atomic.Uint64 { return &h.newest[Hash(group)%heardSlots] }

// since tells whether there may be messages to a group behind a position.
func (h *heard) since(group []byte, seq uint64) bool {
	return seq < h.from.Load() || seq < h.at(group).Load()
}
