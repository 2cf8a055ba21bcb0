package session

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
)

// A gateway gets stored messages only for the users and groups that it has registered with the
// store. This file holds a client back until that is done: a client that is told that it has
// joined gets every message that is stored afterwards.

// track begins to report the loop's users and groups to the Receivers of a gateway. That waits for
// the first mailbox, so that a node without a store keeps no second table of names.
func (m *mail) track() {
	if m.receivers == m.Receivers {
		return
	}
	m.receivers = m.Receivers
	for slot := uint32(1); slot < m.slots.High(); slot++ {
		if c := &m.conns[slot]; c.state != StateFree {
			m.eachName(slot, c, m.receivers.Add)
		}
	}
}

// eachName calls do with the users and groups of a connection, if the loop tracks them.
func (m *mail) eachName(slot uint32, c *Conn, do func(group bool, name string)) {
	if m.receivers == nil {
		return
	}
	for _, user := range m.Router.Users(m.handle(slot), c.users) {
		do(false, user)
	}
	for _, group := range m.members.groupNames(c) {
		do(true, group)
	}
}

// preparation is an authenticated request that waits for Inbox.Prepare.
type preparation struct {
	id    auth.Identity
	ready bool
}

// prepare reports whether a request must wait before its welcome, which needs the users' follows.
// The request stays in the input buffer and is parsed again, also by the successor of an upgrade.
func (h *handshakes) prepare(slot uint32, c *Conn, id auth.Identity) (waits bool) {
	if h.Shared.Inbox == nil || !h.Shared.Inbox.Prepares() {
		return false
	}
	to := h.handle(slot)
	if !h.Shared.Inbox.Prepare(id.Users, id.Groups, func() { h.Loop.Call(func() { h.prepared(to) }) }) {
		return false
	}
	h.mail.preparing[to], c.asked = &preparation{id: id}, max(1, h.nowMS)
	h.due(slot, dueKeys, keysRound)
	return true
}

func (h *handshakes) prepared(to push.Handle) {
	defer delete(h.mail.preparing, to)
	if c := h.at(to); c != nil && c.state == StateHandshake && !c.is(flagDead) {
		h.nowMS, h.mail.preparing[to].ready = reactor.MS(h.Loop.Now()), true
		h.reparse(to.Slot(), c, nil)
	}
}

// preparationOf returns the preparation of a connection, or nil.
func (m *mail) preparationOf(slot uint32) *preparation {
	if len(m.preparing) == 0 {
		return nil
	}
	return m.preparing[m.handle(slot)]
}

// register reports whether an open connection must wait for a user or group that it has just
// joined, and holds its output back meanwhile.
func (m *mail) register(slot uint32, name string, group bool) (waits bool) {
	if m.first == nil || !m.Shared.Inbox.Prepares() {
		return false
	}
	users, groups, to := []string{name}, []string(nil), m.handle(slot)
	if group {
		users, groups = nil, users
	}
	if waits = m.Shared.Inbox.Prepare(users, groups, func() { m.Loop.Call(func() { m.registered(to, !group) }) }); waits {
		m.registering[to]++
	}
	return waits
}

func (m *mail) registered(to push.Handle, user bool) {
	if m.registering[to]--; m.registering[to] <= 0 {
		delete(m.registering, to)
	}
	c := m.at(to)
	if c == nil {
		return
	}
	if user && c.state == StateOpen {
		m.out.announce(to.Slot(), nil, m.groupsOf(c)) // the user's follows are among them now
	}
	m.markDirty(to.Slot())
}

// mutes reports whether register holds a connection back.
func (m *mail) mutes(slot uint32, c *Conn) bool {
	return len(m.registering) > 0 && c.state == StateOpen && m.registering[m.handle(slot)] > 0
}
