package output

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// holdBytes is how much may wait for more: beyond it a further message saves
// next to nothing of what the write costs.
const holdBytes = 16 << 10

// releasesPerTurn bounds how long what a broadcast left waiting holds the loop
// when it comes due.
const releasesPerTurn = 256

// waiting is a connection whose messages wait for others to leave in the same
// write. One that has been written to since is stale; if it meanwhile waits again
// that ends early, which costs nothing but the write.
type waiting struct {
	since int64 // ns clock
	slot  uint32
}

// postpone tells that a connection's messages wait for more instead of being
// written now. Frames under way, control frames, goodbyes and answers to polls
// do not wait, nor what fills a write.
func (o *Writer) postpone(slot uint32, c *conn.Conn, delay time.Duration) bool {
	if c.State() != conn.StateOpen || c.Is(conn.FlagBlocked|conn.FlagAnswer|conn.FlagDead) || o.HasControl(slot) || c.Queue.HeadOff > 0 || o.conns.TLSConns.Waiting(slot) ||
		c.Queue.Count == 0 || c.Queue.Count >= FramesPerWrite || c.Queue.Bytes >= holdBytes {
		c.Clear(conn.FlagHeld)
		return false
	}
	if c.Is(conn.FlagHeld) {
		return true
	}
	now := o.loop.Now()
	if !o.loop.Alarm(now + int64(delay)) {
		return false
	}
	c.Set(conn.FlagHeld)
	o.held.Push(waiting{now, slot})
	return true
}

// releaseHeld writes what has waited for delay, and what would have within an
// eighth of it: a loop of many connections need not wake for each. More tells
// that the next turn should go on with it.
func (o *Writer) releaseHeld(delay time.Duration, write func(uint32, *conn.Conn)) (more bool) {
	before := o.loop.Now() - int64(delay-delay/8)
	for range releasesPerTurn {
		if o.held.Len() == 0 {
			return false
		}
		if first := o.held.First(); first.since > before {
			o.loop.Alarm(first.since + int64(delay))
			return false
		}
		slot := o.held.Pop().slot
		if c := o.conns.Conn(slot); c.Is(conn.FlagHeld) {
			c.Clear(conn.FlagHeld)
			write(slot, c)
		}
	}
	return true
}
