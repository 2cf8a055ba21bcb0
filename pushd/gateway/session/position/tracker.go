// Package position owns the positions of a loop's connections, and decides when a client gets a gap.
//
// A position never passes a message that was neither queued nor covered by a gap. Messages come from two sources: the
// logs of package recent (Subscriptions) and the store (package mailbox). Other packages only report events, such as a login, a
// message or an empty queue. All gaps are sent in gap.go.
//
// Messages that a connection's queue drops are a separate case: package output reports them by their frame numbers.
package position

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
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

	stored *mailbox.Set
	logs   *Subscriptions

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
	stored, err := mailbox.New(r, messages, access, out, groups, record, mailbox.Tracker{
		Resuming: t.resuming, ReleasePoll: t.releasePoll, Offer: t.offer, Jumped: t.jumped, Incomplete: t.incomplete, Announce: t.Announce,
		IssuesProofs: t.issuesProofs, HasPeers: fleet.Others != nil,
		Number: func(slot uint32) uint32 { return t.states[slot].number() },
		Owe:    func(slot uint32) { t.owed[slot] = true },
	})
	if err != nil {
		return nil, err
	}
	t.stored = stored
	t.logs = &Subscriptions{
		conns: r, node: r.Node(), loop: r.Loop, queues: r.Queues, tracker: t, out: out,
		starting: map[push.Handle][]*subscription{},
		sums:     conn.NewColumn[sumState](r),
	}
	return t, nil
}

// Attach supplies the calls into higher parts. fanningOut reports whether an ordinary message to a group has yet to
// reach some members, and revoked why the tokens of a connection no longer count.
func (t *Tracker) Attach(join mailbox.JoinFunc, fanningOut func(group uint32) bool, revoked func(slot uint32, c *conn.Conn) error) {
	t.revoked = revoked
	t.stored.Attach(join, revoked)
	t.logs.fanningOut = fanningOut
}

// Close frees the tracker's memory. The loop must have ended.
func (t *Tracker) Close() error { return t.stored.Close() }

// Stored returns the positions in the store.
func (t *Tracker) Stored() *mailbox.Set { return t.stored }

// Logs returns the positions in the logs.
func (t *Tracker) Logs() *Subscriptions { return t.logs }

// UserAdded starts the stored messages and followed groups of a user who has logged in. further is set if the
// connection has other users. After the error router.ErrGroups, the connection must be closed.
func (t *Tracker) UserAdded(slot uint32, c *conn.Conn, user string, further bool) error {
	err := t.stored.UserAdded(slot, c, user, further)
	if further {
		t.out.SetProof(slot, "")
		c.Clear(conn.FlagResume) // a position belongs to one user
	}
	return err
}

// GroupLeft ends the messages of a group that a connection has left.
func (t *Tracker) GroupLeft(slot uint32, group string) {
	t.logs.leave(slot, group)
	t.logs.updateSum(slot, t.conns.Conn(slot))
	t.stored.GroupLeft(slot, group)
}

// Leave forgets the positions of a session that ends. The connection must still have its users and groups.
func (t *Tracker) Leave(slot uint32, c *conn.Conn) {
	t.stored.Leave(slot, c)
	h := t.conns.Handle(slot)
	delete(t.logs.starting, h)
	if l := t.logins[h]; l != nil {
		l.showDue = false
		t.endPause(h, l)
		delete(t.logins, h)
	}
	if c.Is(conn.FlagResume) {
		t.out.SetProof(slot, "")
	}
	t.logs.setSumState(slot, sumState{})
	t.out.StartSum(slot, 0)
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
	show := func(confirmed bool) {
		if len(users) == 0 {
			return
		}
		if confirmed {
			t.logs.confirm(h, groups)
		}
		t.show(h)
	}
	waits := t.others.Announce(users, groups, func(confirmed bool) {
		t.loop.Call(func() {
			show(confirmed)
			t.out.Unpause(h)
			if !confirmed {
				t.Lost(h)
			}
		})
	})
	if waits {
		t.out.Pause(h)
	} else {
		show(true)
	}
}

// Refill continues the sources in which a connection is behind. Call it after each flush; empty says that the flush
// has written everything. Refill reports whether the output is still empty.
func (t *Tracker) Refill(slot uint32, c *conn.Conn, empty bool) bool {
	if !empty {
		return false
	}
	t.stored.Drained(slot, c)
	return !t.logs.advance(slot, c) && !t.resendLast(slot, c) && !t.tell(slot, c)
}

// Tick does the periodic work.
func (t *Tracker) Tick() {
	t.stored.Tick()
	t.endPauses(t.loop.Now())
}

// Due handles the deadlines conn.DueStore and conn.DueReplay.
func (t *Tracker) Due(slot uint32, c *conn.Conn, kind uint8) {
	if kind == conn.DueStore {
		t.stored.Schedule(slot)
	} else if c.State() == conn.StateOpen {
		t.inheritReplay(slot, c)
		t.conns.MarkDirty(slot)
	}
}

// issuesProofs is false while a client may meet a node that refuses a position with a wire.Proof.
func (t *Tracker) issuesProofs() bool { return t.lastRelease == nil || !t.lastRelease() }
