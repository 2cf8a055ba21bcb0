package output

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// HoldBytes is how much may wait for more: beyond it a further message saves
// next to nothing of what the write costs.
const HoldBytes = 16 << 10

// ReleasesPerTurn bounds how long what a broadcast left waiting holds the loop
// when it comes due.
const ReleasesPerTurn = 256

// waiting is a connection whose messages wait for others to leave in the same
// write. One that has been written to since is stale; if it meanwhile waits again
// that ends early, which costs nothing but the write.
type waiting struct {
	Since int64 // ns clock
	slot  uint32
}

// Coalescing holds messages back, so that more of them leave in one write.
type Coalescing struct {
	*conn.Records
	List conn.FIFO[waiting] // in the order in which their waiting began
}

// Postpone tells that a connection's messages wait for more instead of being
// written now. Frames under way, control frames, goodbyes and answers to polls
// do not wait, nor what fills a write.
func (q *Coalescing) Postpone(slot uint32, c *conn.Conn, delay time.Duration) bool {
	if c.State != conn.StateOpen || c.Is(conn.FlagBlocked|conn.FlagAnswer|conn.FlagDead) || c.CtlLen > 0 || c.Queue.HeadOff > 0 || q.TLSConns.Waiting(slot) ||
		c.Queue.Count == 0 || c.Queue.Count >= FramesPerWrite || c.Queue.Bytes >= HoldBytes {
		c.Clear(conn.FlagHeld)
		return false
	}
	if c.Is(conn.FlagHeld) {
		return true
	}
	now := q.Loop.Now()
	if !q.Loop.Alarm(now + int64(delay)) {
		return false
	}
	c.Set(conn.FlagHeld)
	q.List.Push(waiting{now, slot})
	return true
}

// Release writes what has waited for delay, and what would have within an
// eighth of it: a loop of many connections need not wake for each. More tells
// that the next turn should go on with it.
func (q *Coalescing) Release(delay time.Duration, write func(uint32, *conn.Conn)) (more bool) {
	before := q.Loop.Now() - int64(delay-delay/8)
	for range ReleasesPerTurn {
		if q.List.Len() == 0 {
			return false
		}
		if first := q.List.First(); first.Since > before {
			q.Loop.Alarm(first.Since + int64(delay))
			return false
		}
		slot := q.List.Pop().slot
		if c := &q.Conns[slot]; c.Is(conn.FlagHeld) {
			c.Clear(conn.FlagHeld)
			write(slot, c)
		}
	}
	return true
}
