package session

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Move makes a connection a member of a group, or none, as a back end orders; ok is
// false if it is gone. The error says why nothing has changed. Call it on the loop.
func (t *Table) Move(h push.Handle, group string, in bool) (err error, ok bool) {
	c := t.At(h)
	if c == nil || c.State != conn.StateOpen {
		return nil, false
	}
	command := "unbind"
	if in {
		command, err = "bind", t.members.Bind(h.Slot(), c, group, router.ByBackEnd)
	} else {
		err = t.members.Unbind(h.Slot(), c, group)
	}
	if err == nil && c.Is(conn.FlagsTee) {
		t.tee.Moved(h.Slot(), c, command, group)
	}
	return err, true
}

// Roll tells the users of the next n members of a group, by its index; see
// router.Members.Walk, whose walk it goes on with. Call it on the loop.
func (t *Table) Roll(group, cursor uint32, n int, f func(users []string)) (next uint32, done bool) {
	return t.members.Groups.Walk(group, cursor, n, func(slot uint32) {
		f(t.Router.Users(t.Handle(slot), t.Conns[slot].Users))
	})
}

// Follow has a connection join and leave groups since its user follows them, or does no
// more. A connection that may have missed messages to the new groups gets a gap.
// Call it on the loop.
func (t *Table) Follow(h push.Handle, change store.FollowChange) {
	c, slot := t.At(h), h.Slot()
	if c == nil || c.State != conn.StateOpen {
		return
	}
	for _, g := range change.Out {
		_ = t.members.Unbind(slot, c, g) // it may have left by itself
	}
	was := c.Groups
	if whole := t.members.Follow(slot, c, change.In); change.Late && !whole || change.AfterLogin && c.Groups != was {
		t.out.Event(slot, c, protocol.Gap{After: t.mail.PlaceOf(slot, c)})
	}
}

// MailCame begins to deliver stored messages to those who came before the node had an
// inbox. Only its loop may call it.
func (t *Table) MailCame() { t.mail.EachOpen(1, t.mail.GoOn) }

// RefetchMail makes all connections ask the store again, which was restored from a backup. It does
// so in one turn, because a new message would otherwise take a connection past the restored ones.
// Only its loop may call it.
func (t *Table) RefetchMail() { t.mail.Refetch() }

// RelayoutMail applies a change of Shared.Layout. Only its loop may call it.
func (t *Table) RelayoutMail() { t.mail.Relayout() }

// RewindMail moves the connections that have passed a position back to it, because the store
// has lost the messages after it. Only its loop may call it.
func (t *Table) RewindMail(to uint64) {
	t.mail.EachOpen(1, func(slot uint32, c *conn.Conn) { t.mail.Rewind(slot, c, store.ShardOf(to), to, to+1) })
}

// Doubt gives a connection heartbeat.probe_timeout to show that it is alive. A further connection
// of its user was refused, so the user may have changed networks. Call it on the loop.
func (t *Table) Doubt(of push.Handle) { t.heartbeat.Probe(of) }
