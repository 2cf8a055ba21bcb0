package session

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/auth"
	"github.com/pushfleet/pushfleet/pushd/reactor"
	"github.com/pushfleet/pushfleet/pushd/router"
	"github.com/pushfleet/pushfleet/pushd/wire"
)

// Others is the other nodes, from which clients come with positions.
type Others interface {
	// Recall has the router know what they hold for a user, and calls then when it does or
	// nobody answers. It does not wait; false if there is nobody to ask.
	Recall(q router.Recall, then func()) bool
}

// absence is what a client may have missed since it was on another node. While that is
// being asked for, all that has a position waits in the ring of its user.
type absence struct {
	router.Recall
	last string // position as the client has told it
	asks bool
	torn bool // what was stored for his groups may be missing
}

// cameFrom is nil for a client that shows no position of another node.
func (h *handshakes) cameFrom(last string, id auth.Identity) *absence {
	p, ok := wire.ParsePos(last)
	if !ok || p.Epoch == h.Epoch || h.Others == nil {
		return nil
	}
	return &absence{Recall: router.Recall{User: id.Users[0], Epoch: p.Epoch, After: p.N, Groups: id.Groups}, last: last}
}

// resume fills q with what was missed, if this node knows, or has the others asked.
func (a *absence) resume(h *handshakes, slot uint32, c *Conn, q *router.Resume) {
	at := q.Pos
	if a.asks = !h.back(slot, c, a, q); a.asks {
		for _, m := range q.Messages {
			h.Messages.Release(m.Msg)
		}
		*q = router.Resume{Pos: at}
	}
	q.Elsewhere = a.asks || len(q.Messages) > 0
}

// back looks up what a client has missed; false if there is a gap.
func (h *handshakes) back(slot uint32, c *Conn, a *absence, q *router.Resume) bool {
	all := h.Router.Back(&a.Recall, q)
	if a.torn || q.Away && h.Router.SentSince(a.Groups, h.deafSince(slot, c, q)) {
		q.Gap, all = true, false
	}
	return all
}

// ask asks the other nodes what a client has missed.
func (h *handshakes) ask(slot uint32, a *absence) {
	to := h.handle(slot)
	h.absent[to] = a
	then := func() { h.Loop.Call(func() { h.answered(to) }) }
	if !h.Others.Recall(a.Recall, then) {
		h.answered(to)
	}
}

// awaits tells that a connection waits for what other nodes hold.
func (r *records) awaits(h push.Handle) bool {
	return len(r.absent) > 0 && r.absent[h] != nil
}

// answered goes on with a connection when the other nodes have said what they hold.
func (h *handshakes) answered(to push.Handle) {
	a := h.absent[to]
	delete(h.absent, to)
	c, slot := h.at(to), to.Slot()
	if a == nil || c == nil || c.state != StateOpen || c.is(flagDead) {
		return
	}
	h.nowMS = reactor.MS(h.Loop.Now())
	q := &router.Resume{Pos: c.pos}
	if !h.back(slot, c, a, q) || !c.is(flagResume) { // a further user has logged in: no position holds any more
		q.Gap = true
	}
	if !q.Gap && len(q.Messages) == 0 {
		pos := h.placed(slot, c, q.Pos)
		h.out.control(slot, c, codecs[c.proto].Control(nil, wire.TypePing, pos, wire.PingAt(nil, pos)))
	}
	h.replay(slot, c, a.last, q)
	if h.mail.first != nil {
		h.mail.look(slot)
	}
	h.markDirty(slot)
}

// askNoMore tells all who wait of a gap: another process goes on with them.
func (h *handshakes) askNoMore() {
	for to := range h.absent {
		h.answered(to)
	}
}
