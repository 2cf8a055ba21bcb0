package position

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
	complete, err := f.join(slot, c, change.In)
	if err != nil {
		t.out.End(slot, output.Graceful, push.CloseMaxConns, err.Error())
		return
	}
	if missed && c.Groups != before || change.Late && !complete {
		t.Announce(slot, nil, change.In) // the gap must wait until new messages to the groups reach this node
		t.incomplete(slot, c)
		for _, group := range change.In { // a client that loses this frame gets the gap when it resumes
			t.node.Router.Logs.Groups.Of([]byte(group)).Doubt()
		}
	}
}

func (f *follows) origin(c *conn.Conn, group string) router.Origin {
	index, _ := f.node.Router.GroupLookup([]byte(group))
	return f.tracker.groups.Origin(index, c.Groups)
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
	if b := f.stored.table.box(slot, toGroups); b != nil { // read from the user's acknowledgement
		b.Restart(b.Came)
		*b = mailbox{Cursor: b.Cursor, user: toGroups, shard: b.shard, next: b.next, since: b.since}
		f.stored.due.schedule(slot)
	}
	return true, nil
}

// followers returns the users of a connection who follow groups.
func (f *follows) followers(slot uint32) []string {
	return slices.DeleteFunc(f.conns.Users(slot), func(user string) bool { return len(f.tracker.FollowedGroups(user)) == 0 })
}

// Follows reports whether a user of a connection follows a group.
func (t *Tracker) Follows(slot uint32, group string) bool {
	return slices.ContainsFunc(t.conns.Users(slot), func(user string) bool { return slices.Contains(t.FollowedGroups(user), group) })
}
