package session

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Others is the other nodes, from which clients come with positions.
type Others interface {
	// Recall asks what they hold for a user, and calls then with what router.Back needs when
	// they have answered or are silent. It does not wait; false if there is nobody to ask.
	Recall(q router.Recall, then func(*router.Recall, *router.Moved)) bool
	// Announce calls done once the owners of these users and groups route their messages to this
	// node. confirmed is false if an owner did not reply in time. Announce does not wait, and
	// returns false, without calling done, if the owners have confirmed already.
	Announce(users, groups []string, done func(confirmed bool)) (waits bool)
}

// absence is what a client may have missed since it was on another node. While that is
// being asked for, all that has a position waits in the ring of its user.
type absence struct {
	router.Recall
	last string // position as the client has told it
	torn bool   // what was stored for his groups may be missing
}

// cameFrom is nil for a client that shows no position of another node.
func (h *handshakes) cameFrom(last, user string, q *router.Resume) *absence {
	p, ok := wire.ParsePos(last)
	if !ok || q == nil || p.Epoch == h.Epoch || h.Others == nil {
		return nil
	}
	return &absence{Recall: router.Recall{User: user, Epoch: p.Epoch, After: p.N, Groups: q.Groups, Poll: q.Poll, Came: q.Pos}, last: last}
}

// ask asks the other nodes what a client has missed, unless this one has taken over from its node.
func (h *handshakes) ask(slot uint32, a *absence) {
	to := h.handle(slot)
	h.absent[to] = a
	then := func(q *router.Recall, m *router.Moved) {
		if !h.Loop.Call(func() { h.answered(to, q, m) }) {
			h.Router.Forget(m)
		}
	}
	if h.Router.Has(&a.Recall) || !h.Others.Recall(a.Recall, then) {
		h.out.announce(slot, nil, a.Groups)
		h.answered(to, &a.Recall, nil)
	}
}

// announce holds back all that a connection is to read until the other nodes know of its users
// and groups: who is told that he is in can be reached from everywhere.
func (o *output) announce(slot uint32, users, groups []string) {
	if o.Others == nil {
		return
	}
	to := o.handle(slot)
	if o.Others.Announce(users, groups, func(sure bool) { o.Loop.Call(func() { o.announced(to, sure) }) }) {
		o.unknown[to]++
	}
}

func (o *output) announced(to push.Handle, sure bool) {
	if o.unknown[to]--; o.unknown[to] <= 0 {
		delete(o.unknown, to)
	}
	if c := o.at(to); c != nil {
		if !sure {
			o.event(to.Slot(), c, protocol.Gap{})
		}
		o.markDirty(to.Slot())
	}
}

// mute tells that announce holds a connection back.
func (o *output) mute(slot uint32, c *Conn) bool {
	return len(o.unknown) > 0 && c.state == StateOpen && o.unknown[o.handle(slot)] > 0
}

// awaits tells that a connection waits for what other nodes hold.
func (r *records) awaits(h push.Handle) bool {
	return len(r.absent) > 0 && r.absent[h] != nil
}

// answered goes on with a connection when the other nodes have said what they hold.
func (h *handshakes) answered(to push.Handle, asked *router.Recall, m *router.Moved) {
	a := h.absent[to]
	delete(h.absent, to)
	c, slot := h.at(to), to.Slot()
	if a == nil || c == nil || c.state != StateOpen || c.is(flagDead) {
		h.Router.Forget(m)
		return
	}
	h.nowMS = reactor.MS(h.Loop.Now())
	q := &router.Resume{Groups: a.Groups, Poll: a.Poll}
	h.Router.Back(asked, m, q)
	if a.torn || h.Router.Unheard(q, h.timeoutMS(slot, c)) || !c.is(flagResume) { // a further user has logged in: no position holds any more
		q.Gap = true
	}
	if !q.Gap && len(q.Messages) == 0 {
		pos := h.placed(slot, c, q.Pos)
		h.out.event(slot, c, protocol.Ping{Pos: pos})
	}
	if b := h.mail.sole(slot, c); b != nil {
		b.pos = q.From() // stored messages may be sent before a long replay ends
	}
	h.replay(slot, c, a.last, q)
	if h.mail.first != nil {
		h.mail.look(slot)
	}
	h.markDirty(slot)
}

// askNoMore ends the wait for other nodes, whose answers the successor would not get. A
// client whose position is still valid is asked to reconnect, and resumes exactly. A gap
// would cost it the messages on the other node, and repeat those still on their way here.
func (h *handshakes) askNoMore() {
	for to, a := range h.absent {
		if c := h.at(to); c != nil && c.is(flagResume) {
			h.out.end(to.Slot(), graceful, push.CloseDrain, "upgrade while resuming from another node")
		}
		h.answered(to, &a.Recall, nil)
	}
}
