package transit

import (
	"encoding/binary"
	"math"
	"sync/atomic"
	"time"
)

// Kind is the first byte of the records that compare two clocks. A question has the sender's time,
// and the answer adds the time at which the question arrived.
const Kind = 'Z'

const (
	questionSize = 1 + 8
	answerSize   = questionSize + 8

	askEvery = 5 * time.Second
	// driftMax is how fast two clocks are assumed to drift apart: one part in 10,000.
	driftMax = 10_000

	unknown = math.MinInt64
)

// peerClock is what this node knows of the clock of another node.
type peerClock struct {
	node   string
	offset atomic.Int64 // its time minus this node's, in ns; or unknown

	// Under Meter.mu.
	askedAt    int64
	measuredAt int64
	doubt      int64 // half the round trip of the measurement
}

// measured takes a round trip. The other clock was read somewhere within it, so the error is at most
// half of it. An earlier, faster round trip stays in force until drift could have made it worse:
// otherwise a link that is slow in one direction would hide half of its delay.
func (c *peerClock) measured(asked, there, now int64) {
	doubt := (now - asked) / 2
	if doubt < 0 || c.offset.Load() != unknown && doubt > c.doubt+(now-c.measuredAt)/driftMax {
		return
	}
	c.doubt, c.measuredAt = doubt, now
	c.offset.Store(there - asked - doubt)
}

// Question returns a record that asks a node for its time. Unless the link is new, it returns nil
// if the node was asked recently.
func (m *Meter) Question(node string, newLink bool) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	c, now := m.byName[node], m.clock()
	if c == nil || !newLink && now-c.askedAt < int64(askEvery) {
		return nil
	}
	c.askedAt = now
	return binary.LittleEndian.AppendUint64([]byte{Kind}, uint64(now))
}

// Receive handles a record of another node, and returns the answer to send, or nil.
func (m *Meter) Receive(node string, record []byte) []byte {
	le, now := binary.LittleEndian, m.clock()
	switch len(record) {
	case questionSize:
		return le.AppendUint64(record[:questionSize:questionSize], uint64(now))
	case answerSize:
		m.mu.Lock()
		defer m.mu.Unlock()
		if c, asked := m.byName[node], int64(le.Uint64(record[1:])); c != nil && asked == c.askedAt {
			c.measured(asked, int64(le.Uint64(record[questionSize:])), now)
		}
	}
	return nil
}
