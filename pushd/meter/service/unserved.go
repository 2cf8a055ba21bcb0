package service

import (
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Harm is a way in which an open connection is not served.
type Harm uint8

// The kinds of Harm, in the order of pushdapi.UnservedKinds.
const (
	Dropped      Harm = iota // its queue has dropped a message
	Gap                      // it was sent a gap for messages that it has missed
	Delayed                  // its messages are over a second old
	Behind                   // its client answers, but not in time
	Unsubscribed             // it lacks a group that it asked for or was assigned
	Unhandled                // its application has not finished a message in time
	Reconnecting             // its messages have waited for the connection, or were skipped
	Failing                  // its client has reported a failing handler
	harms
)

// Kind returns the name of the harm in the API.
func (h Harm) Kind() string { return pushdapi.UnservedKinds()[h] }

const (
	// cleanMS is how long after a loss or delay a timely message shows that the connection is served again. Without
	// that wait, a user who loses every second message would count only half of the time. Other failures
	// count their users for as long.
	cleanMS = 20_000
	// settledMS is how long after a loss or delay a connection is served if nothing is owed to it.
	settledMS = 30_000
	// countEveryMS is how often a lasting harm counts as a failure. It is shorter than a step of the node's history.
	countEveryMS = 4000

	waitedUnitMS = 100

	roundMS  = 500     // least time between the starts of two rounds of Sweep
	sweepMax = 1 << 14 // connections that one call of Sweep visits
)

// Unserved is the set of a loop's connections that are not served now. A connection enters the set with a failure,
// and stays until it is served or closes. The set takes no memory while all clients are served, and about 120 bytes
// for each connection otherwise. Times are ms of the node's clock. It is not safe for concurrent use.
type Unserved struct {
	entries []entry          // in the order of their failures; Sweep removes those with the slot 0
	index   map[uint32]int32 // of entries, by slot
	reasons []string         // come from bounded sets, never from a client
	refused refusals

	read, write int    // positions of the current round in entries
	roundAt     uint32 // when that round began
	counting    Users  // the result of the current round so far
	users       Users  // the result of the last complete round
}

// entry has no pointers.
type entry struct {
	slot, user uint32
	heldAt     uint32 // publish time of a message that waits before the queue; 0 for none
	waited     uint16 // see SetWaited; in waitedUnitMS
	app        uint8
	reason     [harms]uint8 // index of Unserved.reasons, plus 1; 0 without that harm
	since      [harms]uint32
	last       [harms]uint32 // latest failure
	counted    [harms]uint32 // when Fail last returned true
}

// Cause is a harm of one application, with its reason.
type Cause struct {
	App    uint8
	Harm   Harm
	Reason string
}

// Users has a sketch of the unserved users for each cause; see pushdapi.AddToSketch.
type Users map[Cause]pushdapi.Numbers

// NewUnserved returns an empty set. wanted is shared by all loops.
func NewUnserved(wanted *Wanted) *Unserved {
	return &Unserved{index: map[uint32]int32{}, refused: refusals{wanted: wanted, bySlot: map[uint32][]refusal{}}}
}

// Add puts a connection into the set. user is a hash that is the same on all nodes. Fail or Refuse must follow.
func (u *Unserved) Add(slot uint32, app uint8, user uint32) {
	u.index[slot] = int32(len(u.entries))
	u.entries = append(u.entries, entry{slot: slot, app: app, user: user})
}

// Remove takes a connection out of the set.
func (u *Unserved) Remove(slot uint32) {
	u.refused.removeAll(slot)
	*u.entry(slot) = entry{}
	delete(u.index, slot)
}

func (u *Unserved) entry(slot uint32) *entry { return &u.entries[u.index[slot]] }

// Fail records a failure of a connection in the set. It returns true for the first failure, and then every few seconds.
func (u *Unserved) Fail(slot uint32, h Harm, reason string, now uint32) (counts bool) {
	e := u.entry(slot)
	counts = e.reason[h] == 0 || now-e.counted[h] >= countEveryMS
	if e.reason[h] == 0 {
		e.since[h] = now
	}
	if counts {
		e.counted[h] = now
		e.reason[h] = u.intern(reason)
	}
	e.last[h] = now
	return counts
}

func (u *Unserved) intern(reason string) uint8 {
	i := slices.Index(u.reasons, reason)
	if i < 0 {
		i = len(u.reasons)
		u.reasons = append(u.reasons, reason)
	}
	return uint8(i + 1)
}

// Hold records that a message, which was published at that time, waits before the queue of a connection in the set.
func (u *Unserved) Hold(slot, published uint32) {
	if e := u.entry(slot); e.heldAt == 0 || int32(published-e.heldAt) < 0 {
		e.heldAt = max(1, published)
	}
}

// Delivered records a message for a connection in the set.
func (u *Unserved) Delivered(slot uint32, timely bool, now uint32) {
	e := u.entry(slot)
	if timely {
		e.endOlderThan(cleanMS, now)
	} else {
		e.heldAt = 0
	}
}

// SetWaited records the age at which the latest message of a connection in the set was written to its socket.
func (u *Unserved) SetWaited(slot, ageMS uint32) {
	u.entry(slot).waited = uint16(min(ageMS/waitedUnitMS, math.MaxUint16))
}

// Waited returns the value of SetWaited, rounded down.
func (u *Unserved) Waited(slot uint32) uint32 { return uint32(u.entry(slot).waited) * waitedUnitMS }

// endOlderThan ends the losses and delays whose latest failure has that age.
func (e *entry) endOlderThan(ageMS, now uint32) {
	for _, h := range [...]Harm{Dropped, Gap, Delayed, Unhandled, Reconnecting, Failing} {
		if now-e.last[h] >= ageMS {
			e.reason[h] = 0
		}
	}
}

// Conns gives Sweep access to the connections of a loop.
type Conns interface {
	// Silent reports whether the client has stopped answering. Its user does not count then.
	Silent(slot uint32) bool
	// Backlog says whether overdue messages wait in the connection's queue, and whether its client is behind.
	Backlog(slot uint32) (overdue, behind bool)
	// Held reports the age of a message that waits before the connection's queue. It returns false if none waits there.
	Held(slot, ageMS uint32) (waits bool)
	// Missed reports messages to groups that the connection was refused.
	Missed(slot uint32, messages uint64)
	// Served reports that the connection has left the set.
	Served(slot uint32)
}

// Sweep removes the connections that are served again, and counts the others. Call it at each tick.
func (u *Unserved) Sweep(conns Conns, now uint32) {
	if u.read == 0 {
		if now-u.roundAt < roundMS || len(u.entries)+len(u.users) == 0 {
			return
		}
		u.roundAt, u.counting = now, Users{}
	}
	for end := min(len(u.entries), u.read+sweepMax); u.read < end; u.read++ {
		e := u.entries[u.read]
		if e.slot == 0 {
			continue
		}
		u.review(&e, conns, now)
		if e.reason == [harms]uint8{} {
			delete(u.index, e.slot)
			conns.Served(e.slot)
			continue
		}
		if !conns.Silent(e.slot) {
			u.count(&e)
		}
		u.entries[u.write] = e
		u.index[e.slot] = int32(u.write)
		u.write++
	}
	if u.read == len(u.entries) {
		u.endRound()
	}
}

func (u *Unserved) review(e *entry, conns Conns, now uint32) {
	overdue, behind := conns.Backlog(e.slot)
	if !behind {
		e.reason[Behind] = 0
	}
	if e.heldAt != 0 && conns.Held(e.slot, now-e.heldAt) {
		e.last[Delayed] = now
	} else {
		e.heldAt = 0
	}
	if !overdue && !behind {
		e.endOlderThan(settledMS, now)
	}
	if e.reason[Unsubscribed] == 0 {
		return
	}
	if missed := u.refused.missed(e.slot); missed > 0 {
		conns.Missed(e.slot, missed)
	}
}

func (u *Unserved) count(e *entry) {
	for h, reason := range e.reason {
		if reason != 0 {
			cause := Cause{e.app, Harm(h), u.reasons[reason-1]}
			u.counting[cause] = pushdapi.AddToSketch(u.counting[cause], e.user)
		}
	}
}

func (u *Unserved) endRound() {
	u.entries = u.entries[:u.write]
	if u.write == 0 { // neither a slice nor a map shrinks by itself
		u.entries, u.index = nil, map[uint32]int32{}
	}
	u.read, u.write = 0, 0
	u.users = u.counting
}

// Users returns the result of the last complete round of Sweep. It is never changed.
func (u *Unserved) Users() Users { return u.users }

// Harms describes a connection in the set.
func (u *Unserved) Harms(slot, now uint32) (all []pushdapi.Harm) {
	e := u.entry(slot)
	refused := u.refused.bySlot[slot]
	for h, reason := range e.reason {
		if reason != 0 && (Harm(h) != Unsubscribed || len(refused) == 0) {
			all = append(all, pushdapi.Harm{Kind: Harm(h).Kind(), Reason: u.reasons[reason-1], Seconds: float64(now-e.since[h]) / 1000})
		}
	}
	for _, r := range refused {
		all = append(all, pushdapi.Harm{Kind: Unsubscribed.Kind(), Reason: r.Reason, Group: r.Group, Seconds: float64(now-r.At) / 1000})
	}
	return all
}
