package stats

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// SetSilent stores the ms clock since which a client has not answered, or 0 if it answers. It writes only changes, so
// that the column takes no memory while all clients answer.
func (c *Columns) SetSilent(slot, since uint32) {
	old := c.silentSince(slot)
	switch {
	case since == old:
		return
	case old == 0:
		c.silent.Add(1)
	case since == 0:
		c.silent.Add(-1)
	}
	atomic.StoreUint32(&c.SilentSince[slot], since)
}

func (c *Columns) silentSince(slot uint32) uint32 {
	if c.silent.Load() == 0 {
		return 0
	}
	return atomic.LoadUint32(&c.SilentSince[slot])
}

// SilentSeconds returns for how long a client has not answered, or 0. now is the ms clock.
func (c *Columns) SilentSeconds(slot, now uint32) float64 {
	since := c.silentSince(slot)
	if since == 0 {
		return 0
	}
	return float64(max(1, msclock.Since(now, since))) / 1000
}

// waitScore ranks a connection by its wait; see column.WaitRank.
func (s *Scanner) waitScore(src, slot uint32) uint64 {
	from := &s.srcs[src]
	return floatScore(column.WaitRank(from.Wait(slot, s.win, uint32(s.now)), from.Cols.silentSince(slot) != 0))
}
