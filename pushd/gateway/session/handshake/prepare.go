package handshake

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// preparation is an authenticated request that waits for Inbox.Prepare.
type preparation struct {
	id    auth.Identity
	ready bool
}

// prepare reports whether a request must wait before its welcome, which needs the users' follows.
// The request stays in the input buffer and is parsed again, also by the successor of an upgrade.
func (h *Handshakes) prepare(slot uint32, c *conn.Conn, id auth.Identity) (waits bool) {
	if h.Shared.Inbox == nil || !h.Shared.Inbox.Prepares() {
		return false
	}
	to := h.Handle(slot)
	if !h.Shared.Inbox.Prepare(id.Users, id.Groups, func() { h.Loop.Call(func() { h.prepared(to) }) }) {
		return false
	}
	h.Preparing[to], c.Asked = &preparation{id: id}, max(1, h.NowMS)
	h.Due(slot, conn.DueKeys, KeysRound)
	return true
}

func (h *Handshakes) prepared(to push.Handle) {
	defer delete(h.Preparing, to)
	if c := h.At(to); c != nil && c.State == conn.StateHandshake && !c.Is(conn.FlagDead) {
		h.NowMS, h.Preparing[to].ready = reactor.MS(h.Loop.Now()), true
		h.reparse(to.Slot(), c, nil)
	}
}

// preparationOf returns the preparation of a connection, or nil.
func (h *Handshakes) preparationOf(slot uint32) *preparation {
	if len(h.Preparing) == 0 {
		return nil
	}
	return h.Preparing[h.Handle(slot)]
}
