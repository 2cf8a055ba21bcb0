package position

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// A poll ends with its first message, but its sources answer at different speeds. If it did not wait for the slower
// ones, a steady flow of messages from memory would end every poll before the store had been read.

// pollDelayMax limits that wait, because a proxy may hold the response back until it ends.
const pollDelayMax = time.Second

// pollWait is the state of a poll that could end.
type pollWait uint8

const (
	pollDelayed pollWait = iota + 1
	pollOverdue
)

// DelaysPoll reports whether a poll that could end must first hear from the store or from a group's log.
func (t *Tracker) DelaysPoll(slot uint32) bool {
	if t.pollWaits[slot] == pollOverdue || !t.logs.lacksPosition(slot) && !t.stored.Reading(slot) {
		return false
	}
	if t.pollWaits[slot] != pollDelayed {
		t.pollWaits[slot] = pollDelayed
		t.conns.Due(slot, conn.DuePoll, pollDelayMax)
	}
	return true
}

// releasePoll lets a delayed poll end once the store has answered or failed.
func (t *Tracker) releasePoll(slot uint32) {
	if t.pollWaits[slot] == pollDelayed && !t.stored.Reading(slot) {
		t.conns.MarkDirty(slot)
	}
}

// PollTimedOut tells a poll that the store has not been read, so that its response does not pass for an empty inbox.
func (t *Tracker) PollTimedOut(slot uint32, c *conn.Conn) {
	t.pollWaits[slot] = pollOverdue
	if t.stored.Incomplete(slot, c) || t.stored.Unread(slot) {
		t.out.Event(slot, c, protocol.Ping{Incomplete: true})
	}
}
