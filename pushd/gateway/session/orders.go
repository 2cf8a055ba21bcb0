package session

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Move makes a connection a member of a group, or none, as a back end orders; ok is
// false if it is gone. The error says why nothing has changed. Call it on the loop.
func (t *Table) Move(h push.Handle, group string, in bool) (err error, ok bool) {
	c := t.conns.At(h)
	if c == nil || c.State() != conn.StateOpen {
		return nil, false
	}
	command := "unbind"
	if in {
		command, err = "bind", t.members.Bind(h.Slot(), c, group, router.ByBackEnd)
	} else {
		err = t.removeMember(h.Slot(), c, group)
	}
	if err == nil && c.Is(conn.FlagsTee) {
		t.instruments.Tee.Moved(h.Slot(), c, command, group)
	}
	return err, true
}

// removeMember takes a connection out of a group for a back end, and notifies a client that keeps positions.
func (t *Table) removeMember(slot uint32, c *conn.Conn, group string) error {
	err := t.members.Unbind(slot, c, group)
	if err == nil {
		t.positions.Removed(slot, c, group)
	}
	return err
}

// Roll tells the users of the next n members of a group, by its index; see
// router.Members.Walk, whose walk it goes on with. Call it on the loop.
func (t *Table) Roll(group, cursor uint32, n int, f func(users []string)) (next uint32, done bool) {
	return t.groups.Walk(group, cursor, n, func(slot uint32) {
		f(t.conns.Users(slot))
	})
}

// Follow has a connection join and leave groups since its user follows them, or does no
// more. A connection that may have missed messages to the new groups gets a gap.
// Call it on the loop.
func (t *Table) Follow(h push.Handle, change store.FollowChange) {
	c, slot := t.conns.At(h), h.Slot()
	if c == nil || c.State() != conn.StateOpen {
		return
	}
	for _, g := range change.Out {
		_ = t.removeMember(slot, c, g) // it may have left by itself
		t.instruments.Tee.Followed(slot, c, "unbind", g)
	}
	t.positions.Stored().Followed(slot, c, change)
}

// joinFollowed adds a connection to a group that one of its users follows.
func (t *Table) joinFollowed(slot uint32, c *conn.Conn, group string, origin router.Origin) error {
	before := c.Groups
	err := t.members.Bind(slot, c, group, origin)
	if c.Groups != before {
		t.instruments.Tee.Followed(slot, c, "bind", group)
	}
	return err
}

// MailCame starts to deliver stored messages once the node has opened the store. Call it on the loop.
func (t *Table) MailCame() { t.positions.Stored().StoreOpened() }

// RefetchMail makes all connections ask the store again, which was restored from a backup. It does
// so in one turn, because a new message would otherwise take a connection past the restored ones.
// Only its loop may call it.
func (t *Table) RefetchMail() { t.positions.Stored().Refetch() }

// RelayoutMail applies a change of conn.Store.Layout. Only its loop may call it.
func (t *Table) RelayoutMail() { t.positions.Stored().Relayout() }

// RewindMail moves the connections that have passed a position back to it, because the store
// has lost the messages after it. Only its loop may call it.
func (t *Table) RewindMail(to uint64) { t.positions.Stored().Rewind(to) }

// Doubt gives a connection heartbeat.probe_timeout to show that it is alive. A further connection
// of its user was refused, so the user may have changed networks. Call it on the loop.
func (t *Table) Doubt(of push.Handle) { t.heartbeat.Probe(of) }
