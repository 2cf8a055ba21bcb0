package session

import "time"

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

// coalescing holds messages back, so that more of them leave in one write.
type coalescing struct {
	*records
	list fifo[waiting] // in the order in which their waiting began
}

// postpone tells that a connection's messages wait for more instead of being
// written now. Frames under way, control frames, goodbyes and answers to polls
// do not wait, nor what fills a write.
func (q *coalescing) postpone(slot uint32, c *Conn, delay time.Duration) bool {
	if c.state != StateOpen || c.is(flagBlocked|flagAnswer|flagDead) || c.ctlLen > 0 || c.queue.HeadOff > 0 || q.tls.Waiting(slot) ||
		c.queue.Count == 0 || c.queue.Count >= framesPerWrite || c.queue.Bytes >= holdBytes {
		c.clear(flagHeld)
		return false
	}
	if c.is(flagHeld) {
		return true
	}
	now := q.Loop.Now()
	if !q.Loop.Alarm(now + int64(delay)) {
		return false
	}
	c.set(flagHeld)
	q.list.push(waiting{now, slot})
	return true
}

// release writes what has waited for delay, and what would have within an
// eighth of it: a loop of many connections need not wake for each. More tells
// that the next turn should go on with it.
func (q *coalescing) release(delay time.Duration, write func(uint32, *Conn)) (more bool) {
	before := q.Loop.Now() - int64(delay-delay/8)
	for range releasesPerTurn {
		if q.list.len() == 0 {
			return false
		}
		if first := q.list.first(); first.since > before {
			q.Loop.Alarm(first.since + int64(delay))
			return false
		}
		slot := q.list.pop().slot
		if c := &q.conns[slot]; c.is(flagHeld) {
			c.clear(flagHeld)
			write(slot, c)
		}
	}
	return true
}
