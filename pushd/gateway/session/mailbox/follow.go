package mailbox

import (
	"errors"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// follows joins connections to the groups that their users follow, which are the users' durable subscriptions.
type follows struct {
	conns     *conn.Records
	node      *conn.Core
	store     *conn.Store
	set       *Set
	joinGroup JoinFunc
}

// FollowedGroups returns the groups that a user follows, as far as the node knows.
func (m *Set) FollowedGroups(user string) []string {
	if !m.table.exists() {
		return nil
	}
	return m.store.Inbox.Follows(user)
}

// Followed joins an open connection to the groups in change.In, and sends a gap if it may have missed messages.
func (m *Set) Followed(slot uint32, c *conn.Conn, change store.FollowChange) {
	f := m.follows
	before := c.Groups
	missed := change.AfterLogin || f.awaited(slot) && f.mayHaveMessages(change.In)
	complete, err := f.join(slot, c, change.In)
	if err != nil {
		m.out.End(slot, output.Graceful, push.CloseMaxConns, err.Error())
		return
	}
	if missed && c.Groups != before || change.Late && !complete {
		m.tracker.Announce(slot, nil, change.In) // the gap must wait until new messages to the groups reach this node
		m.tracker.Incomplete(slot, c)
		for _, group := range change.In { // a client that loses this frame gets the gap when it resumes
			m.node.Router.Logs.Groups.Of([]byte(group)).Doubt()
		}
	}
}

// join adds a connection to followed groups. It returns false if their earlier stored messages will not be read,
// because the connection already has a position in other groups.
//
// The error is router.ErrGroups. The connection must then be closed: all groups share one position, so its next
// acknowledgement would cover the messages of a group that it lacks.
func (f *follows) join(slot uint32, c *conn.Conn, groups []string) (complete bool, _ error) {
	before := c.Groups
	unread := f.awaited(slot)
	for _, group := range groups {
		// Any other error means that the user may not be in the group.
		if err := f.joinGroup(slot, c, group, router.ByBackEnd); errors.Is(err, router.ErrGroups) {
			return false, err
		}
	}
	if c.Groups == before || unread {
		return true, nil
	}
	if before != 0 {
		return false, nil
	}
	if b := f.set.table.box(slot, toGroups); b != nil { // read from the user's acknowledgement
		b.Restart(b.Came)
		*b = mailbox{Cursor: b.Cursor, user: toGroups, shard: b.shard, next: b.next, since: b.since}
		f.set.due.schedule(slot)
	}
	return true, nil
}

// followers returns the users of a connection who follow groups.
func (f *follows) followers(slot uint32) []string {
	return slices.DeleteFunc(f.conns.Users(slot), func(user string) bool { return len(f.set.FollowedGroups(user)) == 0 })
}

// Follows reports whether a user of a connection follows a group.
func (m *Set) Follows(slot uint32, group string) bool {
	return slices.ContainsFunc(m.conns.Users(slot), func(user string) bool { return slices.Contains(m.FollowedGroups(user), group) })
}

// JoinFunc adds a connection to a group.
type JoinFunc func(slot uint32, c *conn.Conn, group string, origin router.Origin) error
