package position

import (
	"maps"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// retries keeps a publisher's retry from a connection that got the first attempt out of another node's replay buffer.
// The broker has not seen such a message. It must also pass the retry, which the user's other clients may need.
type retries struct {
	node    *conn.Core
	window  func() time.Duration // conn.Fleet.DedupWindow
	bySlot  map[uint32]map[messageID]*firstAttempt
	sweepAt int64
}

type messageID struct{ user, id string }

type firstAttempt struct {
	until  int64 // the end of its deduplication window
	queued bool
}

func (r *retries) idOf(msg slab.Ref) (id messageID, ok bool) {
	var m message.Message
	if message.ParseTail(r.node.Messages.Tail(msg), &m) != nil || !m.ID.Given() {
		return id, false
	}
	return messageID{string(m.User.Val), string(m.ID.Val)}, true
}

// watch records the IDs of the messages that a connection is about to get.
func (r *retries) watch(slot uint32, messages []replay.Message) {
	if r.window == nil {
		return
	}
	attempts := map[messageID]*firstAttempt{}
	for _, m := range messages {
		if id, ok := r.idOf(m.Msg); ok && attempts[id] == nil {
			attempts[id] = &firstAttempt{until: r.node.Messages.Meta(m.Msg).At + int64(r.window())}
		}
	}
	if len(attempts) > 0 {
		r.bySlot[slot] = attempts
	}
}

// find returns nil unless a message has a watched ID, and was published within that ID's window.
func (r *retries) find(slot uint32, msg slab.Ref) *firstAttempt {
	if len(r.bySlot) == 0 || r.bySlot[slot] == nil {
		return nil
	}
	id, ok := r.idOf(msg)
	if first := r.bySlot[slot][id]; ok && first != nil && r.node.Messages.Meta(msg).At < first.until {
		return first
	}
	return nil
}

// expire frees the IDs whose windows have ended.
func (r *retries) expire(now int64) {
	if len(r.bySlot) == 0 || now < r.sweepAt {
		return
	}
	r.sweepAt = now + int64(r.window())
	for slot, attempts := range r.bySlot {
		maps.DeleteFunc(attempts, func(_ messageID, first *firstAttempt) bool { return first.until <= now })
		if len(attempts) == 0 {
			delete(r.bySlot, slot)
		}
	}
}

// offerOnce queues a message to a user, unless it is a retry that the connection already has. It takes over the reference.
func (t *Tracker) offerOnce(slot uint32, c *conn.Conn, msg slab.Ref, pos uint32) push.DropReason {
	first := t.retries.find(slot, msg)
	if first != nil && first.queued {
		t.queues.Bin().Release(msg)
		return push.DropNone
	}
	reason := t.out.Offer(slot, c, msg, pos)
	if first != nil {
		first.queued = reason == push.DropNone
	}
	return reason
}
