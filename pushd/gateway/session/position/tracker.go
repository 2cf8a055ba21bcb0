// Package position owns the positions of a loop's connections, and decides when a client gets a gap.
//
// A position never passes a message that was neither queued nor covered by a gap. Messages come from two sources: the
// logs of package recent (Subscriptions) and the store (Mailboxes). Other packages only report events, such as a login, a
// message or an empty queue. All gaps are sent in gap.go.
//
// Messages that a connection's queue drops are a separate case: package output reports them by their frame numbers.
//
// A connection that reads group messages from the store gets only messages that its node has already seen in the
// stream. Until a node has opened the store and read which groups the user follows, a connection keeps the position
// that the client sent (stored_resume.go).
package position

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// Tracker keeps the positions of one loop's connections.
type Tracker struct {
	conns  *conn.Records
	node   *conn.Core
	store  *conn.Store
	access *conn.Access
	others conn.Others // nil if the node stands alone
	loop   *reactor.Loop
	queues *queue.Set
	out    *output.Writer
	groups *router.Members

	stored  *Mailboxes
	logs    *Subscriptions
	follows *follows

	joins   joins
	revoked func(slot uint32, c *conn.Conn) error // see Attach

	states    []Place                // by slot
	logins    map[push.Handle]*login // that wait for other nodes
	owed      map[uint32]bool        // slots whose client has not been sent its position; see tell
	turned    map[uint32]bool        // slots that have had a join or leave frame since their turn
	notified  map[push.Handle]bool   // see LostOnce
	resends   map[uint32]resend      // by slot
	pollWaits map[uint32]pollWait    // by slot

	lastRelease    func() bool // see conn.Fleet
	resumesAtLogin bool        // during the first read of a login
}

// JoinFunc adds a connection to a group.
type JoinFunc func(slot uint32, c *conn.Conn, group string, origin router.Origin) error

// New returns the tracker of a loop. Attach must follow.
func New(r *conn.Records, messages *conn.Store, access *conn.Access, fleet conn.Fleet, out *output.Writer, groups *router.Members, record *instrument.History) (*Tracker, error) {
	t := &Tracker{
		conns: r, node: r.Node(), loop: r.Loop, queues: r.Queues, out: out, groups: groups,
		store: messages, access: access, others: fleet.Others, lastRelease: fleet.MayMeetLastRelease,
		states:    conn.NewColumn[Place](r),
		logins:    map[push.Handle]*login{},
		owed:      map[uint32]bool{},
		turned:    map[uint32]bool{},
		resends:   map[uint32]resend{},
		pollWaits: map[uint32]pollWait{},
	}
	t.follows = &follows{conns: r, node: r.Node(), store: messages, tracker: t}
	t.joins = joins{tracker: t, pending: map[uint32]*joining{}, tickets: tickets{joins: &t.joins, tags: map[uint32]string{}}}
	stored, err := newMailboxes(t, record)
	if err != nil {
		return nil, err
	}
	t.stored = stored
	t.follows.stored = stored
	t.logs = &Subscriptions{
		conns: r, node: r.Node(), loop: r.Loop, queues: r.Queues, tracker: t, out: out,
		starting: map[push.Handle][]*subscription{},
		sums:     conn.NewColumn[sumState](r),
	}
	return t, nil
}

// Attach supplies the calls into higher parts. fanningOut reports whether an ordinary message to a group has yet to
// reach some members, and revoked why the tokens of a connection no longer count.
func (t *Tracker) Attach(join JoinFunc, fanningOut func(group uint32) bool, revoked func(slot uint32, c *conn.Conn) error) {
	t.revoked = revoked
	t.follows.joinGroup = join
	t.logs.fanningOut = fanningOut
}

// Close frees the tracker's memory. The loop must have ended.
func (t *Tracker) Close() error { return t.stored.close() }

// Stored returns the positions in the store.
func (t *Tracker) Stored() *Mailboxes { return t.stored }

// Logs returns the positions in the logs.
func (t *Tracker) Logs() *Subscriptions { return t.logs }

// UserAdded starts the stored messages and followed groups of a user who has logged in. further is set if the
// connection has other users. After the error router.ErrGroups, the connection must be closed.
func (t *Tracker) UserAdded(slot uint32, c *conn.Conn, user string, further bool) error {
	waits := t.stored.register(slot, user, false)
	t.stored.shards.addName(false, user)
	t.stored.addUser(slot, user)
	if !waits || !further { // a further user gets only new group messages
		t.follows.await(slot, user)
	}
	_, err := t.follows.join(slot, c, t.FollowedGroups(user))
	if further {
		t.out.SetProof(slot, "")
		c.Clear(conn.FlagResume) // a position belongs to one user
	}
	return err
}

// UserRemoved undoes UserAdded. The connection stays in its groups.
func (t *Tracker) UserRemoved(slot uint32, user string) {
	t.stored.shards.removeName(false, user)
	t.stored.removeUser(slot, user)
}

// GroupJoined starts the stored messages of a group that a connection has joined.
func (t *Tracker) GroupJoined(slot uint32, group string) {
	t.stored.shards.addName(true, group)
	t.stored.addGroups(slot)
	t.stored.register(slot, group, true)
}

// GroupLeft undoes GroupJoined.
func (t *Tracker) GroupLeft(slot uint32, group string) {
	t.logs.leave(slot, group)
	t.logs.updateSum(slot, t.conns.Conn(slot))
	t.stored.shards.removeName(true, group)
	t.stored.leaveGroup(slot)
	if j := t.joins.pending[slot]; j != nil {
		delete(j.starts, group)
	}
	t.ReasonChanged(slot, t.conns.Conn(slot))
}

// Leave forgets the positions of a session that ends. The connection must still have its users and groups.
func (t *Tracker) Leave(slot uint32, c *conn.Conn) {
	t.stored.shards.eachName(slot, c, t.stored.shards.removeName)
	t.stored.removeAll(slot)
	h := t.conns.Handle(slot)
	delete(t.logs.starting, h)
	if l := t.logins[h]; l != nil {
		t.endPause(h, l)
		delete(t.logins, h)
	}
	if c.Is(conn.FlagResume) {
		t.out.SetProof(slot, "")
	}
	t.logs.setSumState(slot, sumState{})
	t.out.StartSum(slot, 0)
	delete(t.joins.pending, slot)
	delete(t.joins.tickets.tags, slot)
	delete(t.owed, slot)
	delete(t.turned, slot)
	delete(t.resends, slot)
	delete(t.pollWaits, slot)
}

// Announce pauses a connection's output until the other nodes route the messages of these users and groups to this
// node. So a client that has its hello or ok can be reached from every node.
func (t *Tracker) Announce(slot uint32, users, groups []string) {
	if t.others == nil {
		return
	}
	h := t.conns.Handle(slot)
	waits := t.others.Announce(users, groups, func(confirmed bool) {
		t.loop.Call(func() {
			t.out.Unpause(h)
			if !confirmed {
				t.Lost(h)
			}
		})
	})
	if waits {
		t.out.Pause(h)
	}
}

// Refill continues the sources in which a connection is behind. Call it after each flush; empty says that the flush
// has written everything. Refill reports whether the output is still empty.
func (t *Tracker) Refill(slot uint32, c *conn.Conn, empty bool) bool {
	if len(t.logins) > 0 && !t.out.IsPaused(slot, c) {
		if l := t.logins[t.conns.Handle(slot)]; l != nil {
			l.greeted = true
		}
	}
	if !empty {
		return false
	}
	t.stored.backlog.drained(slot)
	if len(t.joins.pending) > 0 && !t.resuming(slot) {
		t.joins.update(slot, c)
	}
	return !t.logs.advance(slot, c) && !t.resendLast(slot, c) && !t.tell(slot, c)
}

// Tick does the periodic work.
func (t *Tracker) Tick() {
	t.stored.backlog.retry()
	t.joins.tickets.tick()
	t.endPauses(t.loop.Now())
}

// Due handles the deadlines conn.DueStore and conn.DueReplay.
func (t *Tracker) Due(slot uint32, c *conn.Conn, kind uint8) {
	if kind == conn.DueStore {
		t.stored.due.schedule(slot)
	} else if c.State() == conn.StateOpen {
		t.inheritReplay(slot, c)
		t.conns.MarkDirty(slot)
	}
}

// groupsOf never returns nil, which has another meaning in store.Ask.
func (t *Tracker) groupsOf(c *conn.Conn) []string {
	names := []string{}
	for _, group := range t.groups.Groups(c.Groups) {
		names = append(names, t.node.Router.GroupName(group))
	}
	return names
}

// issuesProofs is false while a client may meet a node that refuses a position with a wire.Proof.
func (t *Tracker) issuesProofs() bool { return t.lastRelease == nil || !t.lastRelease() }
