package position

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Where clients authenticate, a group without groups.history is replayed only from the user's admission. This file
// tells the store when a user joins such a group. The store forgets an admission that nobody confirms, so the loop also
// goes through its connections in rounds.

// confirmedPerSecond is the number of slots that a round visits, which limits the load on the store.
const confirmedPerSecond = 2000

// admissions records the admissions of a loop's connections.
type admissions struct {
	tracker *Tracker

	inLogin bool // Start.Finish records the joins of a login together

	next    uint32 // the slot that the round visits next; 0 between rounds
	stepped int64  // when the round last advanced or ended, in ns of the loop's clock
	due     bool   // a mailbox has been left unrecorded since the round began
}

// isLimited reports whether a connection may read a group's stored messages only from a follow or an admission on.
func (a *admissions) isLimited(slot uint32, c *conn.Conn, group string, origin router.Origin) bool {
	t := a.tracker
	switch {
	case c.Users == 0 || t.node.HasHistory(group): // for guests, see mayReplay
		return false
	case t.access.Verifier == nil: // the client could have joined the group at any time
		return a.isOnlyFollowed(slot, group, origin)
	}
	return true
}

func (a *admissions) isOnlyFollowed(slot uint32, group string, origin router.Origin) bool {
	t := a.tracker
	return origin == router.ByBackEnd && t.Follows(slot, group) && !slices.ContainsFunc(t.conns.Users(slot), func(user string) bool {
		return slices.Contains(t.node.Router.Revocations.Groups(user), group)
	})
}

// limited returns the groups for store.Ask.Limited.
func (a *admissions) limited(slot uint32, c *conn.Conn) (groups []string) {
	for index, origin := range a.tracker.groups.Origins(c.Groups) {
		if group := a.tracker.node.Router.GroupName(index); a.isLimited(slot, c, group, origin) {
			groups = append(groups, group)
		}
	}
	return groups
}

// needsRecord is false for a group that the user only follows, because the follow has its own start.
func (a *admissions) needsRecord(slot uint32, c *conn.Conn, group string, origin router.Origin) bool {
	return a.isLimited(slot, c, group, origin) && !a.isOnlyFollowed(slot, group, origin)
}

// box returns the mailbox of a connection's groups, or nil if the connection needs no admissions.
func (a *admissions) box(slot uint32) *mailbox {
	if a.tracker.access.Verifier == nil {
		return nil
	}
	return a.tracker.stored.table.box(slot, toGroups)
}

func (a *admissions) toRecord(slot uint32, c *conn.Conn) (groups []string) {
	for index, origin := range a.tracker.groups.Origins(c.Groups) {
		if group := a.tracker.node.Router.GroupName(index); a.needsRecord(slot, c, group, origin) {
			groups = append(groups, group)
		}
	}
	return groups
}

// Admitted records that a connection has gained a reason to be in a group.
func (t *Tracker) Admitted(slot uint32, c *conn.Conn, group string, origin router.Origin) {
	a := &t.admissions
	if b := a.box(slot); b != nil && !a.inLogin && a.needsRecord(slot, c, group, origin) {
		a.record(slot, b, store.Admission{Groups: []string{group}, Since: a.now(b)})
	}
}

// loggedIn records the groups of a new connection. A client with a position may have been in them before, except
// where it says that its subscription is new.
func (a *admissions) loggedIn(s *Start) {
	a.inLogin = false
	b := a.box(s.slot)
	if b == nil {
		return
	}
	var fresh, resumed []string
	for _, group := range a.toRecord(s.slot, s.conn) {
		isNew := func(sub wire.Subscription) bool { return sub.Group == group && sub.Position == "" }
		if s.last == "" || s.request.LostOnly && slices.ContainsFunc(s.request.Subscriptions, isNew) && !slices.Contains(s.assigned, group) {
			fresh = append(fresh, group)
		} else {
			resumed = append(resumed, group)
		}
	}
	a.record(s.slot, b, store.Admission{Groups: fresh, Since: a.now(b)})
	a.record(s.slot, b, store.Admission{Groups: resumed, Since: a.now(b), Kind: store.Returning})
}

// now returns the position after which a mailbox gets new messages, or 0 if the node has not reached the store.
func (a *admissions) now(b *mailbox) uint64 { return a.tracker.stored.shards.reader(b.shard).Last() }

func (a *admissions) record(slot uint32, b *mailbox, admission store.Admission) {
	if len(admission.Groups) == 0 {
		return
	}
	shards := &a.tracker.stored.shards
	for _, user := range a.tracker.conns.Users(slot) {
		admission.User, admission.After = user, a.tracker.revocationsPassed(slot, user, admission.Groups)
		if shards.shardOf(user) == b.shard && (admission.Since == 0 || !a.admit(slot, shards.reader(b.shard), admission)) {
			a.postpone(b, admission.Since)
		}
	}
}

// revocationsPassed returns store.Admission.After. It checks the connection's tokens afterwards, because a revocation is
// in the record some time before it closes the connection.
func (t *Tracker) revocationsPassed(slot uint32, user string, groups []string) (stamps []int64) {
	record := t.node.Router.Revocations
	if !record.Any() {
		return nil
	}
	for _, group := range groups {
		stamps = append(stamps, record.RightsEnded(user, group))
	}
	if slices.Max(stamps) == 0 || t.revoked(slot, t.conns.Conn(slot)) != nil {
		return nil
	}
	return stamps
}

// admit passes an admission to the store. A client that joins gets its hello or ok only when the store has the
// admission, because from then on it relies on the group's stored messages.
func (a *admissions) admit(slot uint32, reader store.Reader, admission store.Admission) bool {
	if admission.Kind != store.Joining {
		return reader.Admit(admission)
	}
	t := a.tracker
	h := t.conns.Handle(slot)
	admission.Settled = func() { t.loop.Call(func() { t.out.Unpause(h) }) }
	if !reader.Admit(admission) {
		return false
	}
	t.out.Pause(h)
	return true
}

// postpone leaves the admissions of a mailbox to the next round or read. since is where they start, or 0 for the
// position at which the node began to read the store.
func (a *admissions) postpone(b *mailbox, since uint64) {
	b.unrecorded = cmp.Or(b.unrecorded, since, store.CameFirst)
	a.due = true
}

// confirm records all groups of an open connection. An admission that the store has already keeps its start.
func (a *admissions) confirm(slot uint32, c *conn.Conn) {
	b := a.box(slot)
	if b == nil {
		return
	}
	since := cmp.Or(b.unrecorded, a.now(b))
	if since == store.CameFirst {
		since = a.tracker.stored.shards.reader(b.shard).Began()
	}
	b.unrecorded = 0
	a.record(slot, b, store.Admission{Groups: a.toRecord(slot, c), Since: since, Kind: store.Staying})
}

// tick continues the round, or begins one if it is due.
func (a *admissions) tick() {
	t := a.tracker
	if t.access.Verifier == nil || !t.stored.table.exists() || t.store.RenewAdmissions == nil {
		return
	}
	elapsed := time.Duration(t.loop.Now() - a.stepped)
	if a.next == 0 {
		if elapsed < time.Second || !a.due && elapsed < t.store.RenewAdmissions() {
			return
		}
		a.next = 1
		a.due = false
	}
	a.stepped = t.loop.Now()
	end := min(t.conns.High(), a.next+1+uint32(min(elapsed, time.Second).Seconds()*confirmedPerSecond))
	for ; a.next < end; a.next++ {
		if c := t.conns.Conn(a.next); c.State() == conn.StateOpen {
			a.confirm(a.next, c)
		}
	}
	if a.next >= t.conns.High() {
		a.next = 0
	}
}
