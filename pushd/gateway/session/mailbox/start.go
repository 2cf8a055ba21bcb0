package mailbox

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// checkEarlier reports whether reading can start at a position from an earlier run of the node.
// Such a position cannot lie past the end that the store had when this run began, unless the
// store was restored from a copy in between.
func (r *backlog) checkEarlier(slot uint32, c *conn.Conn, b *mailbox) bool {
	switch began := r.store.Inbox.Began(); {
	case began == 0:
		r.retryAfter(slot, b, r.loop.TickEvery())
	case b.At > began:
		r.rewindTo(slot, c, b.shard, began)
	default:
		b.earlier = false
		return true
	}
	return false
}

// prepareGroups settles the groups and the start of a read. If the start is not known, it is
// the acknowledgement of follower. ok is false if there is nothing to read yet.
func (r *backlog) prepareGroups(slot uint32, c *conn.Conn, b *mailbox) (follower string, ok bool) {
	if !b.unbound && b.Known {
		return "", true
	}
	// The empty name stands in on a connection without users, which must also wait for the store.
	elsewhere := func(user string) bool { return r.shards.shardOf(user) != b.shard }
	users := append(slices.DeleteFunc(r.conns.Users(slot), elsewhere), "")
	if slices.ContainsFunc(users, func(user string) bool { return !r.shards.reader(b.shard).FollowsKnown(user) }) {
		r.retryAfter(slot, b, r.loop.TickEvery())
		return "", false
	}
	if b.unbound {
		r.set.follows.complete(slot, c)
		if !c.Receiving() {
			return "", false
		}
		b.unbound = false
	}
	if c.Groups == 0 {
		r.table.remove(slot, toGroups)
		return "", false
	}
	if b.Known {
		return "", true
	}
	if followers := slices.DeleteFunc(r.set.follows.followers(slot), elsewhere); len(followers) > 0 {
		return followers[0], true
	}
	from := b.Came
	if from <= store.CameFirst {
		from = r.shards.reader(b.shard).Began()
	}
	if b.At != 0 {
		from = min(from, b.At)
	}
	b.resume(from)
	return "", true
}
