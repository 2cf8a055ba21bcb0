package mailbox

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/ticket"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// A connection's ticket is for the groups that its client has joined or its token names. When those change, it gets a
// new ticket with a later start. Until its position has reached that start, it also keeps the earlier ticket.

const (
	ticketsMax      = 2
	ticketSeparator = "_"

	roundPause     = 30 * time.Second // between two rounds through the connections
	slotsPerSecond = 20_000
)

// tickets checks and issues the tickets of a loop's connections.
type tickets struct {
	*joins
	signer ticket.Signer
	tags   map[uint32]string // by slot: the rest of the newest ticket, which a ping has yet to bring

	next    uint32 // the slot that the round visits next; 0 between rounds
	stepped int64  // when the round last advanced or ended, in ns of the loop's clock
}

// brought is what a login says about its earlier groups.
type brought struct {
	tickets []ticket.Ticket
	resumes bool     // the client has a position
	came    uint64   // when it first connected, if it has had no stored group message since
	isNew   []string // the subscriptions that it has declared as new
}

func broughtBy(r *wire.Request, from *wire.Pos, assigned []string) *brought {
	b := &brought{resumes: from != nil}
	if !b.resumes {
		return b
	}
	if from.Groups == 0 {
		b.came = from.Came
	}
	b.tickets = ticketsOf(from.Proof)
	for _, sub := range r.Subscriptions {
		if r.LostOnly && sub.Position == "" && !slices.Contains(assigned, sub.Group) {
			b.isNew = append(b.isNew, strings.Clone(sub.Group))
		}
	}
	return b
}

func ticketsOf(proof wire.Proof) (all []ticket.Ticket) {
	for _, text := range strings.SplitN(strings.Clone(proof.Ticket()), ticketSeparator, ticketsMax) {
		if t, ok := ticket.Parse(text); ok {
			all = append(all, t)
		}
	}
	return all
}

// short returns the tickets as every position carries them.
func (b *brought) short() string {
	var texts []string
	for _, t := range b.tickets {
		texts = append(texts, t.Short())
	}
	return strings.Join(texts, ticketSeparator)
}

// isRecorded reports whether the store has a connection's start in a group, so that it needs no ticket: that of a follow,
// or of an addition until the user's rights change.
func (ts *tickets) isRecorded(slot uint32, group string, origin router.Origin) bool {
	return origin == router.ByBackEnd && !slices.ContainsFunc(ts.set.conns.Users(slot), func(user string) bool {
		return ts.set.node.Router.Revocations.AdditionInterrupted(user, group)
	})
}

// covered returns the groups that a connection's ticket is for.
func (ts *tickets) covered(slot uint32, c *conn.Conn) (groups []string) {
	for group, origin := range ts.limited(slot, c) {
		if !ts.isRecorded(slot, group, origin) {
			groups = append(groups, group)
		}
	}
	return groups
}

// passed returns the latest revocation that a connection has passed on its way into a group. It checks the connection's
// tokens afterwards, because a revocation is in the record some time before it closes the connection.
func (ts *tickets) passed(slot uint32, c *conn.Conn, group string) (stamp int64) {
	t := ts.set
	if !t.node.Router.Revocations.Any() {
		return 0
	}
	for _, user := range t.conns.Users(slot) {
		stamp = max(stamp, t.node.Router.Revocations.Interrupted(user, group))
	}
	if stamp == 0 || t.revoked(slot, c) != nil {
		return 0
	}
	return stamp
}

// proofs returns the tickets of a login that are genuine and have not ended, the earliest first.
func (ts *tickets) proofs(user string, b *mailbox, login *brought, groups []string) (proofs []ticket.Proof) {
	sets := [][]string{groups}
	if len(login.isNew) > 0 {
		sets = append(sets, slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return slices.Contains(login.isNew, group) }))
	}
	for _, t := range login.tickets {
		if p, ok := ts.signer.Check(ts.reader(b).TicketKeys(), user, t, sets...); ok && time.Now().Before(p.Until) {
			proofs = append(proofs, p)
		}
	}
	slices.SortFunc(proofs, func(a, b ticket.Proof) int { return cmp.Compare(a.Since, b.Since) })
	return proofs
}

// check moves the starts of a login's groups back as far as its tickets allow.
func (ts *tickets) check(slot uint32, c *conn.Conn, b *mailbox, j *joining) {
	login, joined, t := j.brought, b.since, ts.set
	j.brought = nil
	if !login.resumes || c.Users == 0 {
		j.owed, j.stale = store.OwedIfMoved, true
		return
	}
	user := t.node.Router.First(t.conns.Handle(slot), c.Users)
	groups := slices.DeleteFunc(ts.covered(slot, c), func(group string) bool { _, later := j.starts[group]; return later })
	proofs := ts.proofs(user, b, login, groups)
	if len(proofs) > 0 && !b.CaughtUp() {
		if b.since = proofs[0].Since; b.since <= login.came {
			j.owed = store.OwedIfMoved
		}
	}
	if len(proofs) > 0 {
		t.store.IssuedTickets.Store(true)
	}
	same := len(proofs) > 0 && len(proofs) == len(login.tickets) && proofs[len(proofs)-1].Len() == len(groups)
	for group, origin := range ts.limited(slot, c) {
		if _, later := j.starts[group]; later {
			continue
		}
		interrupted := t.node.Router.Revocations.Interrupted(user, group)
		proves := func(p ticket.Proof) bool { return interrupted <= p.After && p.Has(group) }
		at := slices.IndexFunc(proofs, proves)
		recorded := ts.isRecorded(slot, group, origin)
		same = same && (recorded || at == len(proofs)-1 || proves(proofs[len(proofs)-1]))
		wasMember := len(proofs) < len(login.tickets) || slices.ContainsFunc(proofs, func(p ticket.Proof) bool { return p.Has(group) })
		switch {
		case at == 0:
		case at > 0:
			j.setStart(group, store.Start{Since: proofs[at].Since})
		case slices.Contains(login.isNew, group) || recorded && !wasMember:
			j.setStart(group, store.Start{Since: joined, Owed: store.OwedIfMoved})
		default:
			j.setStart(group, store.Start{Since: joined})
		}
	}
	j.stale = j.stale || !same || !t.tracker.IssuesProofs() || ts.isOld(proofs[len(proofs)-1].Claim)
}

// isOld reports whether a ticket has used a quarter of its time. The rest is longer than the store keeps a message.
func (ts *tickets) isOld(c ticket.Claim) bool {
	return time.Until(c.Until) < ts.set.node.Router.Revocations.KeptFor()/4*3
}

// issue gives a connection the ticket for its present groups.
func (ts *tickets) issue(slot uint32, c *conn.Conn, b *mailbox, j *joining) {
	t, groups, keys := ts.set, ts.covered(slot, c), ts.reader(b).TicketKeys()
	j.stale = false
	if len(groups) > 0 && !t.tracker.IssuesProofs() {
		j.stale = !ts.record(slot, c, b, j, groups)
	}
	if !c.Is(conn.FlagResume) {
		return
	}
	proof, text := t.out.Proof(slot), ""
	if len(groups) > 0 && len(keys) > 0 && t.tracker.IssuesProofs() {
		previous, _ := ts.newest(slot)
		claim := ticket.Claim{Since: b.since, Until: time.Now().Add(t.node.Router.Revocations.KeptFor()), After: j.after}
		for _, group := range groups {
			claim.Since = max(claim.Since, j.starts[group].Since)
			// A younger revocation may be about to take the connection out of the group, unless a join has passed it.
			if stamp := ts.passed(slot, c, group); stamp <= max(previous.After, time.Now().Add(-revocation.SpreadMax).UnixMicro()) {
				claim.After = max(claim.After, stamp)
			}
		}
		issued := ts.signer.Issue(keys[0], t.node.Router.First(t.conns.Handle(slot), c.Users), claim, groups)
		text, j.tags, j.after = issued.Short(), issued.Rest(), claim.After
		if earlier, _, _ := strings.Cut(proof.Ticket(), ticketSeparator); earlier != "" && b.sent < claim.Since {
			text = earlier + ticketSeparator + text
		}
		t.store.IssuedTickets.Store(true)
	}
	j.issued = j.issued || text != proof.Ticket()
	t.out.SetProof(slot, proof.WithTicket(text))
}

func (ts *tickets) newest(slot uint32) (ticket.Ticket, bool) {
	text := ts.set.out.Proof(slot).Ticket()
	return ticket.Parse(text[strings.LastIndex(text, ticketSeparator)+1:])
}

// record takes the place of a ticket while the client may meet a node of release 0.9.0, which reads admissions from the
// store. It returns false if the store cannot take them now.
func (ts *tickets) record(slot uint32, c *conn.Conn, b *mailbox, j *joining, groups []string) bool {
	t := ts.set
	admission := store.Admission{Groups: groups, Since: j.latest(b), Returning: !c.Is(conn.FlagFresh)}
	for _, group := range groups {
		admission.After = append(admission.After, ts.passed(slot, c, group))
	}
	return !slices.ContainsFunc(t.conns.Users(slot), func(user string) bool {
		admission.User = user
		return t.shards.shardOf(user) == b.shard && !ts.reader(b).Admit(admission)
	})
}

// finish drops the earlier ticket of a connection that has passed all its starts, and has a ping bring the new one.
func (ts *tickets) finish(slot uint32, c *conn.Conn, j *joining) {
	t := ts.set
	if !c.Is(conn.FlagResume) {
		return
	}
	if _, newer, two := strings.Cut(t.out.Proof(slot).Ticket(), ticketSeparator); two {
		t.out.SetProof(slot, t.out.Proof(slot).WithTicket(newer))
		j.issued = true
	}
	if j.issued {
		t.tracker.Owe(slot)
	}
	if delete(ts.tags, slot); j.tags != "" && c.Is(conn.FlagAllPositions) {
		ts.tags[slot] = j.tags
	}
}

// OwesTags reports whether a client has yet to get the long form of its ticket.
func (m *Set) OwesTags(slot uint32) bool { return m.joins.tickets.tags[slot] != "" }

// WithTags returns a position with that long form, once.
func (m *Set) WithTags(slot uint32, pos string) string {
	defer delete(m.joins.tickets.tags, slot)
	return strings.Replace(pos, "-", m.joins.tickets.tags[slot]+"-", 1)
}

// tick goes through the connections in rounds, and renews the tickets that are old or missing.
func (ts *tickets) tick() {
	t := ts.set
	elapsed := time.Duration(t.loop.Now() - ts.stepped)
	if t.access.Verifier == nil || !t.table.exists() || ts.next == 0 && elapsed < roundPause {
		return
	}
	ts.stepped = t.loop.Now()
	end := min(t.conns.High(), ts.next+2+uint32(min(elapsed, t.loop.TickEvery()).Seconds()*slotsPerSecond))
	for slot := max(1, ts.next); slot < end; slot++ {
		c := t.conns.Conn(slot)
		if c.State() != conn.StateOpen || !c.Is(conn.FlagResume) || c.Groups == 0 || ts.box(slot) == nil {
			continue
		}
		if newest, ok := ts.newest(slot); ok && ts.isOld(newest.Claim) || !ok && len(ts.covered(slot, c)) > 0 {
			ts.of(slot).stale = true
			t.conns.MarkDirty(slot)
		}
	}
	if ts.next = end; end >= t.conns.High() {
		ts.next = 0
	}
}
