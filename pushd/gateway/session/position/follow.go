package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// follows joins connections to the groups that their users follow, which are the users' durable subscriptions.
type follows struct {
	conns     *conn.Records
	node      *conn.Core
	store     *conn.Store
	tracker   *Tracker
	stored    *Mailboxes
	joinGroup JoinFunc
}

// FollowedGroups returns the groups that a user follows, as far as the node knows.
func (t *Tracker) FollowedGroups(user string) []string {
	if !t.stored.table.exists() {
		return nil
	}
	return t.store.Inbox.Follows(user)
}

// Followed joins an open connection to the groups in change.In, and sends a gap if it may have missed messages.
func (t *Tracker) Followed(slot uint32, c *conn.Conn, change store.FollowChange) {
	f := t.follows
	before := c.Groups
	missed := change.AfterLogin || f.awaited(slot) && f.mayHaveMessages(change.In)
	complete := f.join(slot, c, change.In)
	if missed && c.Groups != before || change.Late && !complete {
		t.Announce(slot, nil, change.In) // the gap must wait until new messages to the groups reach this node
		t.joinedLate(slot, c)
	}
}

func (f *follows) user(slot uint32, c *conn.Conn) string {
	return f.node.Router.First(f.conns.Handle(slot), c.Users)
}

func (f *follows) origin(c *conn.Conn, group string) router.Origin {
	index, _ := f.node.Router.GroupLookup([]byte(group))
	return f.tracker.groups.Origin(index, c.Groups)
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
	if b := f.stored.table.box(slot, toGroups); b != nil { // read from the user's acknowledgement
		b.Restart(b.Came)
		*b = mailbox{Cursor: b.Cursor, user: toGroups, shard: b.shard, next: b.next}
		f.stored.due.schedule(slot)
	}
	return true
}

// followers returns the users of a connection who follow groups.
func (f *follows) followers(slot uint32) []string {
	return slices.DeleteFunc(f.conns.Users(slot), func(user string) bool { return len(f.tracker.FollowedGroups(user)) == 0 })
}

// onlyFollowed returns the groups whose stored messages a connection may read only from the start of a follow on.
func (f *follows) onlyFollowed(slot uint32, c *conn.Conn) (groups []string) {
	var added []string
	for _, user := range f.conns.Users(slot) {
		added = append(added, f.node.Router.Orders.Groups(user)...)
	}
	for index, origin := range f.tracker.groups.Origins(c.Groups) {
		group := f.node.Router.GroupName(index)
		if origin == router.ByBackEnd && !slices.Contains(added, group) && !f.node.HasHistory(group) {
			groups = append(groups, group)
		}
	}
	return groups
}
