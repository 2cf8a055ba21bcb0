package position

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A login can happen while the node does not know which groups the user follows. The connection then joins them late.
// It reads their stored messages afterwards, but needs a gap for their ordinary messages, unless there is evidence
// that there were none.

// lateJoin is the check of one connection.
type lateJoin struct {
	bounded bool   // since is known
	since   uint32 // ms clock from which on the client may have missed messages
	pending int    // requests to other nodes
	joined  bool   // the connection is in all followed groups
	missed  bool   // the client has been sent a gap
}

// await holds back a connection's stored group messages until the node knows which groups a user follows.
func (f *follows) await(slot uint32, user string) {
	m := f.stored
	if m.first == nil || m.first[slot] == 0 || f.node.Inbox.FollowsKnown(user) {
		return
	}
	b := m.box(slot, toGroups)
	if b == nil {
		b = m.add(slot, toGroups)
	}
	if b != nil {
		b.unbound = true
		b.Unread = true
		b.Invalidate()
		m.schedule(slot)
	}
}

// awaited reports whether a connection has yet to join the groups that its users follow.
func (f *follows) awaited(slot uint32) bool {
	b := f.stored.box(slot, toGroups)
	return b != nil && b.unbound
}

// checkLogin covers a user's earlier connections that had not joined the followed groups. It returns false if the
// client's position proves nothing about these groups.
func (f *follows) checkLogin(s *Start) (complete bool) {
	if f.stored.first == nil || f.stored.first[s.slot] == 0 {
		return true
	}
	if f.awaited(s.slot) {
		f.node.Router.DeferCheck(s.users[0])
		return true
	}
	missed := !f.neverSent(s.followed)
	f.node.Router.FinishCheck(s.users[0], missed, s.resume)
	return !missed || coversStore(s.position)
}

// resumed records since when a client has been away that has resumed from a position of this node.
func (f *follows) resumed(s *Start, timeoutMS uint32) {
	if f.awaited(s.slot) && s.resume.Epoch && coversStore(s.position) {
		f.late[s.slot] = &lateJoin{bounded: true, since: s.resume.AwaySince(timeoutMS)}
	}
}

// coversStore is false for a position whose node had not found the store, and so had joined no followed groups.
func coversStore(p wire.Pos) bool {
	return p.Stored|p.Groups|p.Came != 0
}

// deferCheck does the work of checkLogin for a connection that begins to wait after its login.
func (f *follows) deferCheck(slot uint32, c *conn.Conn) {
	if c.Is(conn.FlagResume) && f.awaited(slot) {
		f.node.Router.DeferCheck(f.user(slot, c))
	}
}

func (f *follows) user(slot uint32, c *conn.Conn) string {
	return f.node.Router.First(f.conns.Handle(slot), c.Users)
}

func (f *follows) lateJoinOf(slot uint32, c *conn.Conn) *lateJoin {
	if f.late[slot] == nil {
		f.late[slot] = &lateJoin{bounded: c.Is(conn.FlagFresh), since: c.Opened()}
	}
	return f.late[slot]
}

// joinLate ends the wait that await has begun.
func (f *follows) joinLate(slot uint32, c *conn.Conn) {
	for _, user := range f.followers(slot) {
		f.tracker.Followed(slot, c, store.FollowChange{User: user, In: f.tracker.FollowedGroups(user)})
	}
	j := f.lateJoinOf(slot, c)
	j.joined = true
	f.finishCheck(slot, c, j)
}

// checkLateJoin looks for evidence that the groups which a connection has just joined have had no message.
func (f *follows) checkLateJoin(slot uint32, c *conn.Conn, groups []string) {
	j := f.lateJoinOf(slot, c)
	// If another connection of the user has waited too, the client may have been outside the groups for longer.
	bounded := j.bounded && (c.Is(conn.FlagFresh) || f.node.Router.DeferredChecks(f.user(slot, c)) == 1)
	switch {
	case f.neverSent(groups):
	case !bounded || f.node.Router.Activity.SentSince(groups, j.since):
		f.failCheck(slot, c, j, groups)
	case !f.alone():
		f.askPeers(slot, c, j, groups)
	}
}

// askPeers covers the messages since the login that did not reach this node. The output waits for the result.
func (f *follows) askPeers(slot uint32, c *conn.Conn, j *lateJoin, groups []string) {
	h := f.conns.Handle(slot)
	j.pending++
	f.tracker.out.Pause(h)
	finish := func(quiet bool) {
		j.pending--
		f.tracker.out.Unpause(h)
		if f.late[slot] != j { // the session has ended
			return
		}
		if !quiet {
			f.failCheck(slot, c, j, groups)
		}
		f.finishCheck(slot, c, j)
	}
	age := time.Duration(reactor.MS(f.node.Clock.Now())-c.Opened()+1) * time.Millisecond
	f.node.Others.Quiet(groups, age, func(quiet bool) { f.conns.Loop.Call(func() { finish(quiet) }) })
}

func (f *follows) failCheck(slot uint32, c *conn.Conn, j *lateJoin, groups []string) {
	j.missed = true
	f.reportMissed(slot, c, groups)
}

// finishCheck passes a complete result on to the replay buffer, for clients that resume from earlier positions.
func (f *follows) finishCheck(slot uint32, c *conn.Conn, j *lateJoin) {
	if !j.joined || j.pending > 0 {
		return
	}
	delete(f.late, slot)
	if c.Is(conn.FlagResume) {
		user := f.user(slot, c)
		quiet := j.bounded && !j.missed && f.node.Router.DeferredChecks(user) == 1
		f.node.Router.FinishCheck(user, !quiet && !f.neverSent(f.tracker.FollowedGroups(user)), nil)
	}
}

// stopChecks fails the checks that wait for other nodes, whose responses the successor of an upgrade would not get.
func (f *follows) stopChecks() {
	for slot, j := range f.late {
		if j.pending > 0 {
			f.failCheck(slot, f.conns.Conn(slot), j, nil)
		}
	}
}

func (f *follows) alone() bool { return f.node.Others == nil || f.node.Inbox.Alone() }

// neverSent reports whether the groups have had no ordinary message. Only a node without peers sees all messages.
func (f *follows) neverSent(groups []string) bool {
	return len(groups) == 0 || f.alone() && !slices.ContainsFunc(groups, f.node.Router.Activity.EverSent)
}
