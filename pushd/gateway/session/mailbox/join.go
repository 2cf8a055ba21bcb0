package mailbox

import (
	"cmp"
	"iter"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Where clients authenticate, a connection reads the stored messages of a group without groups.history only from its
// join on. Its position cannot say when that was: it is one number for all groups, and the client can make it up. A
// client that resumes proves an earlier join with its ticket (ticket.go). The store adds follows and additions.
//
// One start, mailbox.since, serves all groups of a connection that has read the store up to its latest join.

// joins keeps the starts of a loop's connections.
type joins struct {
	set     *Set
	tickets tickets

	inLogin bool                // Start.Finish handles the joins of a login together
	pending map[uint32]*joining // by slot
}

// joining is the state of a connection whose groups have different starts, or whose ticket is out of date.
type joining struct {
	starts map[string]store.Start // of the groups that do not start at mailbox.since
	owed   store.Owed             // of the other groups

	brought *brought // until the node has the keys to check it
	stale   bool     // the connection needs another ticket
	issued  bool     // the client has yet to get the new ticket
	tags    string   // see ticket.Ticket.Rest
	after   int64    // see ticket.Claim.After
}

func (j *joining) setStart(group string, start store.Start) {
	if j.starts == nil {
		j.starts = map[string]store.Start{}
	}
	j.starts[group] = start
}

// latest returns the position from which the connection may read all its groups.
func (j *joining) latest(b *mailbox) uint64 {
	since := b.since
	for _, start := range j.starts {
		since = max(since, start.Since)
	}
	return since
}

func (js *joins) of(slot uint32) *joining {
	j := js.pending[slot]
	if j == nil {
		j = &joining{}
		js.pending[slot] = j
	}
	return j
}

func (js *joins) box(slot uint32) *mailbox { return js.set.table.box(slot, toGroups) }

func (js *joins) reader(b *mailbox) store.Reader { return js.set.shards.reader(b.shard) }

// now returns the position after which a mailbox gets new messages, or store.CameFirst before the node has reached the store.
func (js *joins) now(b *mailbox) uint64 { return max(store.CameFirst, js.reader(b).Last()) }

// isLimited reports whether a connection may read a group's stored messages only from a start on.
func (js *joins) isLimited(slot uint32, c *conn.Conn, group string, origin router.Origin) bool {
	t := js.set
	switch {
	case c.Users == 0 || t.node.HasHistory(group): // for guests, see mayReplay
		return false
	case t.access.Verifier != nil:
		return true
	}
	// The client could have joined any other group at any time.
	return origin == router.ByBackEnd && t.Follows(slot, group) && !slices.ContainsFunc(t.conns.Users(slot), func(user string) bool {
		return slices.Contains(t.node.Router.Revocations.Groups(user), group)
	})
}

// limited yields the groups for which isLimited is true.
func (js *joins) limited(slot uint32, c *conn.Conn) iter.Seq2[string, router.Origin] {
	return func(yield func(string, router.Origin) bool) {
		for index, origin := range js.set.groups.Origins(c.Groups) {
			if group := js.set.node.Router.GroupName(index); js.isLimited(slot, c, group, origin) && !yield(group, origin) {
				return
			}
		}
	}
}

// limits returns store.Ask.Limited. ok is false until the node has reached the store.
func (js *joins) limits(slot uint32, c *conn.Conn, b *mailbox) (limits []store.Limit, ok bool) {
	if b.CaughtUp() { // it only reads what it would have got live
		return nil, true
	}
	j := cmp.Or(js.pending[slot], &joining{})
	if !js.resolve(slot, c, b, j) {
		return nil, false
	}
	for group := range js.limited(slot, c) {
		start, own := j.starts[group]
		if !own {
			start = store.Start{Since: b.since, Owed: j.owed}
		}
		limits = append(limits, store.Limit{Group: group, Start: start})
	}
	return limits, true
}

// resolve finishes the joins from before the node had reached the store. It returns false if it still has not.
func (js *joins) resolve(slot uint32, c *conn.Conn, b *mailbox, j *joining) bool {
	began := js.reader(b).Began()
	if began == 0 || js.reader(b).TicketKeys() == nil { // the successor of an upgrade knows its beginning first
		return false
	}
	if j.brought != nil && len(j.brought.tickets) > 0 && js.reader(b).Paused() { // their key may be in the backup
		return false
	}
	if b.since <= store.CameFirst {
		b.since = began
	}
	for group, start := range j.starts {
		if start.Since == store.CameFirst {
			j.starts[group] = store.Start{Since: began, Owed: start.Owed}
		}
	}
	if j.brought != nil {
		js.tickets.check(slot, c, b, j)
	}
	return true
}

// SetInLogin brackets a login, whose joins LoggedIn handles together.
func (m *Set) SetInLogin(inLogin bool) { m.joins.inLogin = inLogin }

// LoggedIn starts the groups of a new connection. from is the position from which it resumes, or nil. assigned are the
// groups from the token and from back ends.
func (m *Set) LoggedIn(slot uint32, c *conn.Conn, r *wire.Request, from *wire.Pos, assigned []string) {
	js := &m.joins
	js.inLogin = false
	b := js.box(slot)
	if b == nil {
		return
	}
	if b.since = js.now(b); b.CaughtUp() {
		b.since = b.At
	}
	j := js.of(slot)
	j.brought = broughtBy(r, from, assigned)
	for group := range js.limited(slot, c) {
		j.after = max(j.after, js.tickets.passed(slot, c, group))
	}
	if from != nil {
		m.out.SetProof(slot, wire.Proof("").WithTicket(j.brought.short()))
	}
	js.update(slot, c)
	j.issued = j.issued && from != nil // else the hello has it
}

// Admitted notes that a connection has gained a reason to be in a group. fresh says that it had none.
func (m *Set) Admitted(slot uint32, c *conn.Conn, group string, origin router.Origin, fresh bool) {
	js := &m.joins
	b := js.box(slot)
	if b == nil || js.inLogin || !js.isLimited(slot, c, group, origin) {
		return
	}
	j := js.of(slot)
	j.after = max(j.after, js.tickets.passed(slot, c, group))
	j.stale = true
	m.conns.MarkDirty(slot)
	switch {
	case !fresh:
	case b.CaughtUp():
		b.since = b.At
	case m.follows.awaited(slot) && origin == router.ByBackEnd: // it belongs to the login
		j.setStart(group, store.Start{Since: js.now(b), Owed: store.OwedIfMoved})
	default:
		j.setStart(group, store.Start{Since: js.now(b), Owed: store.OwedNothing})
	}
}

// ReasonChanged notes that a connection has left a group, or that its ticket must begin or cease to cover one.
func (m *Set) ReasonChanged(slot uint32, c *conn.Conn) {
	if c.Is(conn.FlagResume) && m.access.Verifier != nil && m.joins.box(slot) != nil {
		m.joins.of(slot).stale = true
		m.conns.MarkDirty(slot)
	}
}

// update replaces a ticket that is out of date, and merges the starts once the connection has passed them all. No frame
// may be partly written.
func (js *joins) update(slot uint32, c *conn.Conn) {
	j := js.pending[slot]
	if j == nil {
		return
	}
	b := js.box(slot)
	if b == nil {
		delete(js.pending, slot)
		return
	}
	if !js.resolve(slot, c, b, j) {
		return
	}
	b.settle(c)
	if j.stale {
		js.tickets.issue(slot, c, b, j)
	}
	switch {
	case !b.CaughtUp() && !b.Behind(): // a read brings the position up to the starts
		b.Unread = true
		js.set.due.schedule(slot)
	case b.CaughtUp() && b.waiting == 0 && !j.stale:
		b.since = j.latest(b)
		js.tickets.finish(slot, c, j)
		delete(js.pending, slot)
	}
}

// fetched follows a read. Unless the store has put it off, it has reported all messages before the starts, so the next
// read need not.
func (js *joins) fetched(slot uint32, got *store.Batch) {
	j := js.pending[slot]
	if j == nil || got.More && !got.Missed && len(got.Messages) == 0 {
		return
	}
	j.owed = store.OwedNothing
	for group, start := range j.starts {
		j.starts[group] = store.Start{Since: start.Since, Owed: store.OwedNothing}
	}
	js.set.conns.MarkDirty(slot)
}

// rewound moves the starts that lie past the end of a store which has lost its newest messages.
func (js *joins) rewound(slot uint32, b *mailbox) {
	j, last := js.of(slot), js.now(b)
	b.since, j.stale = min(b.since, last), true
	for group, start := range j.starts {
		j.starts[group] = store.Start{Since: min(start.Since, last), Owed: start.Owed}
	}
}

// inherit lets a connection that was taken over before it had passed its starts rely on its tickets, as a login does.
func (js *joins) inherit(slot uint32, c *conn.Conn) {
	if c.Is(conn.FlagResume) && js.set.out.Proof(slot).Ticket() != "" {
		js.set.store.IssuedTickets.Store(true)
	}
	if b := js.box(slot); b != nil && b.At < b.since && c.Is(conn.FlagResume) && js.pending[slot] == nil {
		js.of(slot).brought = &brought{resumes: true, tickets: ticketsOf(js.set.out.Proof(slot))}
	}
}

// handOver returns the start for the successor of an upgrade, which gives a gap for any message that it withholds.
func (js *joins) handOver(slot uint32, b *mailbox) uint64 {
	if j := js.pending[slot]; j != nil {
		return j.latest(b)
	}
	return b.since
}
