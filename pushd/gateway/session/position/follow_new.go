package position

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Follows and stored messages reach a node separately, so a message can overtake the follow of its group. A client
// that is also in other groups then gets positions that are past that message. A resume without a gap needs the
// replay buffer on the position's node, so that node invalidates such positions there, even after the client has left.

func isOvertaken(change store.FollowChange) bool {
	return change.Overtaken != nil && change.Overtaken()
}

// CheckNewFollow gives a gap to all clients of a user that resume from a present position, if a message has
// overtaken the change. Any goroutine may call it.
func CheckNewFollow(node *conn.Shared, change store.FollowChange) {
	if isOvertaken(change) {
		node.Router.AddHole(change.User)
	}
}

// LacksFollow reports whether this node has yet to learn that a user follows one of the groups. Its replay buffer
// then proves nothing to another node. Any goroutine may call it.
func LacksFollow(node *conn.Shared, user string, groups []string) bool {
	if len(groups) == 0 || node.Inbox == nil || !node.Inbox.FollowsKnown(user) {
		return false
	}
	if node.Inbox.Prepares() && len(node.Router.Sessions(user)) == 0 && !node.Departed.Has(user) {
		return false // the client has left before this process started
	}
	known := node.Inbox.Follows(user)
	return slices.ContainsFunc(groups, func(group string) bool { return !slices.Contains(known, group) })
}

// departures keeps a gateway informed of the follows of users who have left with a position in their groups, for
// as long as they can resume. A loop has at most one entry per user, for at most twice replay.ttl.
type departures struct {
	node  *conn.Shared
	until map[string]int64 // ns clock
	queue conn.FIFO[departure]
}

type departure struct {
	user    string
	layout  store.Layout // that counts the user
	checkAt int64        // ns clock
}

func (d *departures) add(user string, layout store.Layout, now int64) {
	_, watched := d.until[user]
	d.until[user] = now + int64(d.node.RouterKnobs.ReplayTTL.Get())
	if !watched {
		layout.Add(false, user)
		d.node.Departed.Add(user, 1)
		d.queue.Push(departure{user, layout, d.until[user]})
	}
}

func (d *departures) expire(now int64) {
	for n := 0; n < departuresPerTick && d.queue.Len() > 0 && d.queue.First().checkAt <= now; n++ {
		e := d.queue.Pop()
		e.checkAt = d.until[e.user]
		if e.checkAt > now {
			d.queue.Push(e)
			continue
		}
		delete(d.until, e.user)
		d.node.Departed.Add(e.user, -1)
		e.layout.Remove(false, e.user)
	}
}

const departuresPerTick = 1 << 13
