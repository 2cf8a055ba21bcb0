package position

import (
	"cmp"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Start finds the first position of a session. The handshake calls Tracker.Begin, logs the users in with Resume,
// calls LoggedIn, joins the groups, and calls Finish. It calls End in any case.
type Start struct {
	tracker  *Tracker
	slot     uint32
	conn     *conn.Conn
	request  *wire.Request
	users    []string
	assigned []string // groups from the token and from back ends
	followed []string
	groups   []string // all groups, to announce to other nodes

	last       string         // the client's position; "" if it has none, or has another user's
	position   wire.Pos       // last, parsed; it has no epoch if last is invalid
	resume     *replay.Resume // nil if frames carry no positions
	incomplete bool           // messages to the client's groups may be missing
}

// Begin reads the position in a request. assigned are the groups from the token and from back ends.
func (t *Tracker) Begin(slot uint32, r *wire.Request, users, assigned []string) Start {
	c := t.conns.Conn(slot)
	s := Start{tracker: t, slot: slot, conn: c, request: r, users: users, assigned: assigned, last: ownPosition(r.Last, cmp.Or(users...))}
	t.admissions.inLogin = true
	if p, ok := wire.ParsePos(s.last); ok {
		s.position = p
	}
	if r.Resume && len(users) == 1 { // a position belongs to one user
		c.Set(conn.FlagResume)
		s.resume = &replay.Resume{HasPos: r.Last != "", Poll: c.Protocol().Polled}
		if wire.IsFrom(s.position.Epoch, t.node.Epoch) {
			s.resume.Epoch = true
			s.resume.After = s.position.N
		}
	}
	if r.Last == "" || s.resume == nil {
		c.Set(conn.FlagFresh)
	}
	if r.NoTries {
		c.Set(conn.FlagNoTries)
	}
	if s.resume != nil && t.logs.offersAllPositions(c, r) {
		c.Set(conn.FlagAllPositions)
		t.logs.login = r
	}
	followed := s.followedNow()
	if s.resume != nil {
		t.logs.beginSum(&s, len(assigned)+len(followed) > 0)
		s.resume.ResumesBroadcasts = s.resumesByLog(grouplog.Broadcasts)
	}
	s.setGroups(followed)
	return s
}

// End forgets the request.
func (s *Start) End() {
	s.tracker.logs.login, s.tracker.logs.loginSum = nil, 0
	s.tracker.admissions.inLogin = false
}

// resumesByLog reports whether a client needs no guess about a group, because it has a position there, or is new.
func (s *Start) resumesByLog(group string) bool {
	if s.tracker.logs.hasSum(s.slot, s.conn) {
		covered := group == grouplog.Broadcasts || !choosesPositions(s.request) || slices.Contains(s.assigned, group) || slices.Contains(s.followed, group)
		return covered && (!s.resume.HasPos || s.tracker.logs.loginSum != 0)
	}
	return s.conn.Is(conn.FlagAllPositions) && (!s.resume.HasPos || s.request.GroupPositions[group] != "")
}

// Resume returns the argument for router.Router.Login.
func (s *Start) Resume() *replay.Resume { return s.resume }

// LoggedIn moves the connection's mailboxes to the client's position.
func (s *Start) LoggedIn() {
	t := s.tracker
	if s.resume != nil {
		inGroups := len(s.assigned)+len(s.request.Subscriptions) > 0
		complete := t.stored.resume(s.slot, s.conn, s.users[0], s.last, inGroups, !s.request.NoAck)
		s.incomplete = !complete && !s.onlyNewGroups() || s.mayHaveLostUnnamedGroup()
	}
	if followed := s.followedNow(); !slices.Equal(followed, s.followed) { // another goroutine loads them
		s.setGroups(followed)
	}
	if s.resume != nil {
		complete := t.follows.checkLogin(s)
		s.incomplete = s.incomplete || !complete
	}
}

// mayHaveLostUnnamedGroup is for a client that has kept its position, but not those of its groups, as a page does over a
// reload. Its request does not say in which groups it was.
func (s *Start) mayHaveLostUnnamedGroup() bool {
	r := s.tracker.node.Router
	return s.conn.Is(conn.FlagAllPositions) && s.request.GroupPositions[grouplog.Broadcasts] == "" && s.position.Groups > 0 &&
		r.Revocations.TookGroupsSince(s.users[0], time.Now().Add(-r.PositionTTL()))
}

// onlyNewGroups reports whether the client expects no earlier stored messages from any of its groups.
func (s *Start) onlyNewGroups() bool {
	return s.request.Joining && len(s.assigned) == 0 && s.conn.Groups == 0 && s.tracker.stored.table.box(s.slot, toGroups) != nil
}

// Finish calls greet with the position for the hello frame, and then replays the missed messages. timeoutMS is how
// long the client's previous connection may have been dead before its node noticed.
func (s *Start) Finish(timeoutMS uint32, greet func(pos string)) {
	t := s.tracker
	p := s.position
	t.admissions.loggedIn(s)
	fromPeer := s.resume != nil && p.Epoch != "" && !s.resume.Epoch && t.others != nil
	if s.conn.Is(conn.FlagAllPositions) {
		t.logs.finishLogin(s.slot, s.conn)
	} else if t.logs.hasSum(s.slot, s.conn) {
		t.logs.finishSum(s.slot, s.conn, fromPeer)
	}
	switch {
	case s.conn.Is(conn.FlagGuest):
		s.finishGuest(greet)
	case s.resume == nil:
		greet("")
		t.replay(s.slot, s.conn, &replay.Resume{Gap: s.request.Last != ""}, s.request.Last, "")
	case fromPeer:
		greet(s.last) // it stays valid until the client gets a position of this node
		s.checkLists(timeoutMS)
		s.resumeFromPeer(p, timeoutMS)
		return
	default:
		s.resumeHere(timeoutMS, greet)
	}
	t.Announce(s.slot, s.users, s.groups)
}

func (s *Start) resumeHere(timeoutMS uint32, greet func(pos string)) {
	t := s.tracker
	q := s.resume
	if q.HasPos && (s.incomplete || t.node.Router.Activity.Missed(q, timeoutMS)) {
		t.node.Router.ForceGap(t.conns.Handle(s.slot), s.conn.Users, q)
	}
	start := t.startAt(s.slot, s.conn, q.From())
	if q.Gap {
		greet("") // the gap has the position, because the hello could be the only frame that arrives
	} else {
		greet(start)
	}
	t.replay(s.slot, s.conn, q, s.request.Last, start)
	if q.HasPos && !q.Gap {
		s.checkLists(timeoutMS)
	}
}

// checkLists notifies a poll that must request its member lists again. Other transports do so with every request.
func (s *Start) checkLists(timeoutMS uint32) {
	t := s.tracker
	q := *s.resume
	if !q.Poll || !s.request.LostOnly {
		return
	}
	for _, sub := range s.request.Subscriptions {
		if sub.Members || !t.node.Router.Presence.Watches(sub.Group) || t.follows.origin(s.conn, sub.Group) == 0 {
			continue
		}
		q.Groups = []string{sub.Group}
		if !q.Epoch || t.node.Router.Activity.Missed(&q, timeoutMS) { // this node cannot tell what another node has sent
			t.staleList(s.slot, s.conn, sub.Group)
			return
		}
	}
}

func (s *Start) resumeFromPeer(p wire.Pos, timeoutMS uint32) {
	t := s.tracker
	q := s.resume
	t.states[s.slot].moveTo(q.From())
	if len(s.request.Subscriptions) > 0 || len(s.groups) > len(q.Groups) {
		t.Announce(s.slot, nil, s.groups)
	}
	query := replay.Request{User: s.users[0], Epoch: p.Epoch, After: p.N, Groups: q.Groups, Poll: q.Poll, LoginPos: q.Pos, Follower: len(s.followed) > 0}
	query.ResumesBroadcasts = q.ResumesBroadcasts
	t.startRecall(s.slot, &recall{query: query, last: s.last, incomplete: s.incomplete, timeoutMS: timeoutMS, holdsOutput: s.mayOweGroupGap()})
}

// mayOweGroupGap reports whether a subscription without a position may need a gap, be it a requested or an implicit
// one. Once the client has a position there, no later resume would report what it has missed.
func (s *Start) mayOweGroupGap() bool {
	implicit, requested := s.conn.Is(conn.FlagAllPositions), s.request.Subscriptions
	return implicit && !s.resume.ResumesBroadcasts || slices.ContainsFunc(s.resume.Groups, func(group string) bool {
		if at := slices.IndexFunc(requested, func(sub wire.Subscription) bool { return sub.Group == group }); at >= 0 {
			return requested[at].Position == ""
		}
		return implicit && !s.resumesByLog(group)
	})
}

func (s *Start) followedNow() (groups []string) {
	for _, user := range s.users {
		groups = append(groups, s.tracker.FollowedGroups(user)...)
	}
	return groups
}

func (s *Start) setGroups(followed []string) {
	s.followed = followed
	groups := slices.Concat(s.assigned, followed)
	for _, sub := range s.request.Subscriptions {
		groups = append(groups, sub.Group)
	}
	// A gap would reveal that a protected group has had a message.
	s.groups = slices.DeleteFunc(groups, func(group string) bool {
		return s.tracker.access.CheckProtected(s.conn, protocol.UseJoin, group) != nil
	})
	if s.resume == nil {
		return
	}
	s.resume.Groups = s.groups
	if len(s.request.Subscriptions) > 0 || s.tracker.logs.login != nil {
		s.resume.Groups = slices.DeleteFunc(slices.Clone(s.groups), s.needsNoGap)
	}
}

// needsNoGap reports whether the client loses nothing by the frames that a group has had in its absence.
func (s *Start) needsNoGap(group string) bool {
	at := slices.IndexFunc(s.request.Subscriptions, func(sub wire.Subscription) bool { return sub.Group == group })
	if s.resumesByLog(group) || at >= 0 && s.request.Subscriptions[at].Position != "" {
		return s.request.LostOnly || !s.tracker.node.Router.Presence.Watches(group) // a log lacks join and leave frames
	}
	isNew := at >= 0 && !slices.Contains(s.assigned, group) && !slices.Contains(s.followed, group)
	return isNew && s.request.LostOnly
}
