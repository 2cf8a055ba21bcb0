package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// follows joins connections to the groups that their users follow, which are the users' durable subscriptions. The
// node can learn of these after a login, and must then check whether the connection has missed messages.
type follows struct {
	conns     *conn.Records
	node      *conn.Shared
	tracker   *Tracker
	stored    *Mailboxes
	joinGroup JoinFunc
	late      map[uint32]*lateJoin // by slot
}

// FollowedGroups returns the groups that a user follows, as far as the node knows.
func (t *Tracker) FollowedGroups(user string) []string {
	if t.stored.first == nil {
		return nil
	}
	return t.node.Inbox.Follows(user)
}

// Followed joins an open connection to the groups in change.In, and sends a gap if it may have missed messages.
func (t *Tracker) Followed(slot uint32, c *conn.Conn, change store.FollowChange) {
	f := t.follows
	// The login can have seen the change first, and have resumed from a position that is past the groups' messages.
	resumedInto := !c.Is(conn.FlagFresh) && slices.ContainsFunc(change.In, func(group string) bool { return f.origin(c, group)&router.ByBackEnd != 0 })
	added := slices.DeleteFunc(slices.Clone(change.In), func(group string) bool { return f.origin(c, group) != 0 })
	before := c.Groups
	awaited := f.awaited(slot)
	complete := f.join(slot, c, change.In)
	joined := c.Groups != before
	switch {
	case joined && awaited:
		f.checkLateJoin(slot, c, added)
	case joined && change.AfterLogin, !complete && change.Late, (!complete || resumedInto) && isOvertaken(change):
		f.reportMissed(slot, c, change.In)
	}
}

func (f *follows) origin(c *conn.Conn, group string) router.Origin {
	index, _ := f.node.Router.GroupLookup([]byte(group))
	return f.tracker.groups.Origin(index, c.Groups)
}

// reportMissed sends a gap once new messages to the groups reach this node.
func (f *follows) reportMissed(slot uint32, c *conn.Conn, groups []string) {
	f.tracker.Announce(slot, nil, groups)
	f.tracker.incomplete(slot, c)
}

// join adds a connection to followed groups. It returns false if their earlier stored messages will not be read,
// because the connection already has a position in other groups.
func (f *follows) join(slot uint32, c *conn.Conn, groups []string) (complete bool) {
	before := c.Groups
	unread := f.awaited(slot)
	for _, group := range groups {
		_ = f.joinGroup(slot, c, group, router.ByBackEnd) // a connection with too many groups joins no more
	}
	if c.Groups == before || unread {
		return true
	}
	if before != 0 {
		return false
	}
	if b := f.stored.box(slot, toGroups); b != nil { // read from the user's acknowledgement
		b.Restart(b.Came)
		*b = mailbox{Cursor: b.Cursor, user: toGroups, shard: b.shard, next: b.next}
		f.stored.schedule(slot)
	}
	return true
}

// followers returns the users of a connection who follow groups.
func (f *follows) followers(slot uint32) []string {
	return slices.DeleteFunc(f.conns.Users(slot), func(user string) bool { return len(f.tracker.FollowedGroups(user)) == 0 })
}
