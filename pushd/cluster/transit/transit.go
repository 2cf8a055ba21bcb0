// Package transit measures how long a message takes from the node that accepted it to this node.
//
// A message carries stamps from the monotonic clocks of the nodes that it passes. Each node
// measures the offsets of the other nodes' clocks over its links, so wall clocks play no part.
package transit

import (
	"hash/fnv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// A stamp is 28 bits that identify a node's clock, followed by 36 bits of its microseconds. The time
// wraps after 19 hours. 0 means that there is no stamp.
const (
	timeBits = 36
	timeMask = 1<<timeBits - 1

	// beforeEntry is the lowest bit of the time. It says that the message was already late when it reached the fleet.
	beforeEntry = 1
)

func clockID(node, epoch string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(node + "\x00" + epoch))
	return 1 + h.Sum64()%(1<<(64-timeBits)-1)
}

// Meter stamps messages and tells their age. It is safe for concurrent use. Stamp, StampEvent, Own and Arrived accept a nil Meter.
type Meter struct {
	id    uint64
	clock func() int64
	self  peerClock
	byID  atomic.Pointer[map[uint64]*peerClock] // nil for an ID that two nodes have

	mu     sync.Mutex
	byName map[string]*peerClock
	delays delays
}

// New returns the meter of a node. clock returns monotonic nanoseconds, and must run on for as long
// as the epoch lasts.
func New(node, epoch string, clock func() int64) *Meter {
	m := &Meter{id: clockID(node, epoch), clock: clock, self: peerClock{node: node}}
	m.byID.Store(&map[uint64]*peerClock{m.id: &m.self})
	return m
}

// SetPeers names the other nodes, each with its epoch.
func (m *Meter) SetPeers(epochs map[string]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before, byID := *m.byID.Load(), map[uint64]*peerClock{m.id: &m.self}
	m.byName = make(map[string]*peerClock, len(epochs))
	for node, epoch := range epochs {
		id := clockID(node, epoch)
		c := before[id]
		if c == nil || c.node != node {
			c = &peerClock{node: node, askedAt: m.clock() - int64(askEvery)}
			c.offset.Store(unknown)
		}
		m.byName[node] = c
		if _, taken := byID[id]; taken {
			c = nil
		}
		byID[id] = c
	}
	m.byID.Store(&byID)
}

// Stamp returns the stamp for a time on this node's clock.
func (m *Meter) Stamp(at int64) uint64 {
	if m == nil {
		return 0
	}
	return m.id<<timeBits | uint64(at/1e3)&timeMask&^beforeEntry
}

// StampEvent is Stamp for a message whose event happened some time before its publish.
func (m *Meter) StampEvent(at int64, late time.Duration) uint64 {
	stamp := m.Stamp(at - int64(late))
	if m != nil && late >= lateFrom/2 {
		stamp |= beforeEntry
	}
	return stamp
}

// Now returns the stamp for this moment.
func (m *Meter) Now() uint64 { return m.Stamp(m.clock()) }

// Own reports whether a stamp was made on this node.
func (m *Meter) Own(stamp uint64) bool { return m != nil && stamp>>timeBits == m.id }

// Origin returns the node that has made a stamp, or "" if that is not known.
func (m *Meter) Origin(stamp uint64) string {
	if c := (*m.byID.Load())[stamp>>timeBits]; c != nil {
		return c.node
	}
	return ""
}

// age returns 0 and no node for a stamp from a clock whose offset is not known.
func (m *Meter) age(stamp uint64, now int64) (age time.Duration, node string) {
	c := (*m.byID.Load())[stamp>>timeBits]
	if c == nil {
		return 0, ""
	}
	offset := c.offset.Load()
	if offset == unknown {
		return 0, ""
	}
	micros := int64((uint64((now+offset)/1e3)-stamp)<<(64-timeBits)) >> (64 - timeBits)
	return max(0, time.Duration(micros)*time.Microsecond), c.node
}

// Way is the stamps of a message that has reached this node. All but Published may be 0.
type Way struct {
	Published uint64 // the entry node has read the message
	Sent      uint64 // the entry node has sent it to the owner
	Routed    uint64 // the owner has sent it to this node
	Stored    bool   // it came through the store instead
}

// Arrived returns the age of a message at a time on this node's clock; 0 if it is not known.
func (m *Meter) Arrived(w Way, now int64) time.Duration {
	if m == nil || w.Published == 0 {
		return 0
	}
	age, entry := m.age(w.Published, now)
	inFleet := age
	if w.Published&beforeEntry != 0 { // no node is to blame for the time until it was sent
		inFleet, _ = m.age(w.Sent, now)
	}
	if inFleet >= lateFrom {
		m.noteDelay(w, inFleet, entry, now)
	}
	return age
}

// slowestStage finds where a message has spent most of its age.
func (m *Meter) slowestStage(w Way, age time.Duration, entry string, now int64) pushdapi.Delay {
	d := pushdapi.Delay{Stage: pushdapi.StageStore, From: entry, Seconds: age.Seconds()}
	if w.Stored {
		return d
	}
	sent, _ := m.age(w.Sent, now)
	routed, owner := m.age(w.Routed, now)
	switch {
	case owner == "": // it bypassed the owner, as messages do during an upgrade
		d.Stage, d.To = pushdapi.StageLink, m.self.node
	case age-sent > max(sent-routed, routed):
		d.Stage = pushdapi.StageEntry
	case sent-routed > routed && owner != m.self.node:
		d.Stage, d.To = pushdapi.StageOwner, owner
	case sent-routed > routed:
		d.Stage, d.To = pushdapi.StageLink, owner
	default:
		d.Stage, d.From, d.To = pushdapi.StageLink, owner, m.self.node
	}
	if d.From == d.To { // no link was involved
		d.Stage, d.To = pushdapi.StageEntry, ""
	}
	return d
}
