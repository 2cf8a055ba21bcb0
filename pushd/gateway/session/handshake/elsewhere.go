package handshake

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// cameFrom is nil for a client that shows no position of another node.
func (h *Handshakes) cameFrom(last, user string, q *router.Resume) *conn.Absence {
	p, ok := wire.ParsePos(last)
	if !ok || q == nil || p.Epoch == h.Epoch || h.Others == nil {
		return nil
	}
	return &conn.Absence{Recall: router.Recall{User: user, Epoch: p.Epoch, After: p.N, Groups: q.Groups, Poll: q.Poll, Came: q.Pos}, Last: last}
}

// ask asks the other nodes what a client has missed, unless this one has taken over from its node.
func (h *Handshakes) ask(slot uint32, a *conn.Absence) {
	to := h.Handle(slot)
	h.Absent[to] = a
	then := func(q *router.Recall, m *router.Moved) {
		if !h.Loop.Call(func() { h.answered(to, q, m) }) {
			h.Router.Forget(m)
		}
	}
	if h.Router.Has(&a.Recall) || !h.Others.Recall(a.Recall, then) {
		h.out.Announce(slot, nil, a.Groups)
		h.answered(to, &a.Recall, nil)
	}
}

// answered goes on with a connection when the other nodes have said what they hold.
func (h *Handshakes) answered(to push.Handle, asked *router.Recall, m *router.Moved) {
	a := h.Absent[to]
	delete(h.Absent, to)
	c, slot := h.At(to), to.Slot()
	if a == nil || c == nil || c.State != conn.StateOpen || c.Is(conn.FlagDead) {
		h.Router.Forget(m)
		return
	}
	h.NowMS = reactor.MS(h.Loop.Now())
	q := &router.Resume{Groups: a.Groups, Poll: a.Poll}
	h.Router.Back(asked, m, q)
	if a.Torn || h.Router.Unheard(q, h.timeoutMS(slot, c)) || !c.Is(conn.FlagResume) { // a further user has logged in: no position holds any more
		q.Gap = true
	}
	if !q.Gap && len(q.Messages) == 0 {
		pos := h.placed(slot, c, q.Pos)
		h.out.Event(slot, c, protocol.Ping{Pos: pos})
	}
	h.mail.SetReplayPos(slot, c, q.From()) // stored messages may be sent before a long replay ends
	h.replay(slot, c, a.Last, q)
	h.mail.Look(slot)
	h.MarkDirty(slot)
}

// AskNoMore ends the wait for other nodes, whose answers the successor would not get. A
// client whose position is still valid is asked to reconnect, and resumes exactly. A gap
// would cost it the messages on the other node, and repeat those still on their way here.
func (h *Handshakes) AskNoMore() {
	for to, a := range h.Absent {
		if c := h.At(to); c != nil && c.Is(conn.FlagResume) {
			h.out.End(to.Slot(), output.Graceful, push.CloseDrain, "upgrade while resuming from another node")
		}
		h.answered(to, &a.Recall, nil)
	}
}
