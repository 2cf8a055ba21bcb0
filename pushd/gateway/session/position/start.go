package position

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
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

	last       string         // the client's position; "" if it has none, or has another user's
	position   wire.Pos       // last, parsed; it has no epoch if last is invalid
	resume     *router.Resume // nil if frames carry no positions
	incomplete bool           // stored messages to the client's groups may be missing
	turn       int64          // for the connection's positions; see presence.go
}

// Begin reads the position in a request. assigned are the groups from the token and from back ends.
func (t *Tracker) Begin(slot uint32, r *wire.Request, users, assigned []string) Start {
	c := t.conns.Conn(slot)
	s := Start{tracker: t, slot: slot, conn: c, request: r, users: users, assigned: assigned, last: ownPosition(r.Last, cmp.Or(users...))}
	t.stored.SetInLogin(true)
	if p, ok := wire.ParsePos(s.last); ok {
		s.position = p
	}
	if r.NoTries {
		c.Set(conn.FlagNoTries)
	}
	resumable := r.Resume && len(users) == 1 // a position belongs to one user
	if r.Last == "" || !resumable {
		c.Set(conn.FlagFresh)
	}
	if !resumable {
		return s
	}
	c.Set(conn.FlagResume)
	s.resume = new(router.Resume)
	t.logs.login = r
	switch {
	case c.Is(conn.FlagCheckUser):
	case r.GroupPositions != nil:
		c.Set(conn.FlagAllPositions)
		t.logs.openBroadcasts()
	default:
		t.logs.beginSum(&s)
	}
	return s
}

// End forgets the request.
func (s *Start) End() {
	s.tracker.logs.login, s.tracker.logs.loginSum = nil, 0
	s.tracker.stored.SetInLogin(false)
}

// Resume returns the argument for router.Router.Login.
func (s *Start) Resume() *router.Resume { return s.resume }

// LoggedIn moves the connection's mailboxes to the client's position.
func (s *Start) LoggedIn() {
	if s.resume != nil {
		inGroups := len(s.assigned)+len(s.request.Subscriptions) > 0
		complete := s.tracker.stored.Resume(s.slot, s.conn, s.users[0], s.last, inGroups, !s.request.NoAck)
		s.incomplete = !complete && !s.onlyNewGroups() || s.mayHaveLostUnnamedGroup()
	}
}

// mayHaveLostUnnamedGroup is for a client whose positions do not say in which groups it was. A page has only kept its pos
// over a reload, or a client has left before it had a sum.
func (s *Start) mayHaveLostUnnamedGroup() bool {
	unnamed := wire.SumOf(s.position.Epoch) == 0 && s.position.Came != 0
	if s.conn.Is(conn.FlagAllPositions) {
		unnamed = s.request.GroupPositions[recent.Broadcasts] == "" && s.position.Groups|s.position.Came != 0
	}
	r := s.tracker.node.Router
	return unnamed && r.Revocations.TookGroupsSince(s.users[0], time.Now().Add(-r.PositionTTL()))
}

// onlyNewGroups reports whether the client expects no earlier stored messages from any of its groups.
func (s *Start) onlyNewGroups() bool {
	return s.request.Joining && len(s.assigned) == 0 && s.conn.Groups == 0 && s.tracker.stored.ReadsGroups(s.slot)
}

// Finish queues the frame that hello encodes with a position, and then replays the missed messages. hello may be called
// again after the request has been freed.
func (s *Start) Finish(hello func(pos string) []byte) {
	t := s.tracker
	var from *wire.Pos
	if s.resume != nil && s.last != "" {
		from = &s.position
	}
	t.stored.LoggedIn(s.slot, s.conn, s.request, from, s.assigned)
	greet := func(pos string) { t.out.QueueControl(s.slot, hello(pos)) }
	switch {
	case s.conn.Is(conn.FlagGuest):
		s.finishGuest(greet)
	case s.resume == nil:
		greet("")
		if s.request.Last != "" {
			t.conns.CountReturn(s.slot, s.conn, s.request.Last, false)
			t.connectionGap(s.slot, s.conn, s.request.Last, "")
		}
	default:
		s.subscribeUser()
		s.subscribeRest()
		l := login{last: s.request.Last, fromHere: wire.IsFrom(s.position.Epoch, t.node.Epoch), incomplete: s.incomplete, user: *s.resume, hello: hello}
		if stale := s.checkTurns(); s.conn.Protocol().Polled {
			l.staleList = stale
		} else if stale != "" {
			l.incomplete = true
		}
		l.turn = s.turn
		if s.position.Epoch == "" {
			s.last = ""
		}
		t.beginLogin(s.slot, s.conn, &l, s.last)
	}
	t.Announce(s.slot, s.users, t.stored.GroupNames(s.conn))
}

// subscribeUser starts the subscription to the user's own log.
func (s *Start) subscribeUser() {
	t, log, p := s.tracker, s.resume.Log, s.position
	r := &subscription{name: recent.Name{IsUser: true}, log: log, reason: "replay", implicit: true, place: s.resume.Place}
	r.resumes = s.request.Last != ""
	r.atLogin = r.resumes
	t.states[s.slot] = Place{}
	if !log.Exists() {
		if r.resumes {
			t.logs.add(s.slot, r)
		}
		return
	}
	if r.resumes {
		r.issuedHere = p.Epoch == t.node.Epoch
		log.NoteReturn()
	}
	_, position, agreed := log.Start(r.place.At)
	t.states[s.slot] = placeOf(r.place.At, position)
	if s.resume.WasAway && !r.resumes { // the client that has left is another one
		log.Share()
	}
	if agreed && !r.resumes {
		return
	}
	own, inFleet := wire.IsFrom(p.Epoch, t.node.Epoch), t.node.Router.Logs.InFleet()
	switch {
	case own && inFleet && agreed && p.N == 0: // from the beginning
		r.place, r.placed = log.Origin(), true
	case own || inFleet && p.Epoch != "": // a node without peers counts, so its numbers mean nothing elsewhere
		r.want = new(recent.Position(p.N))
	}
	t.logs.add(s.slot, r)
	t.logs.locate(s.slot, r)
}

// subscribeRest starts the subscription to broadcasts, and withdraws the positions in groups that the connection lacks.
func (s *Start) subscribeRest() {
	g := s.tracker.logs
	if output.MayHaveSum(s.conn) && !g.hasSum(s.slot, s.conn) && !s.conn.Is(conn.FlagCheckUser) &&
		g.loginResumes() && (s.incomplete || !g.broadcasts.UnchangedFor(s.resume.Log, recent.Place{})) { // or the gap would repeat
		g.setSumState(s.slot, sumState{unknownPosition})
	}
	g.Assigned(s.slot, s.conn, recent.Broadcasts)
	for group := range s.request.GroupPositions {
		if g.toGroup(s.slot, group) == nil {
			g.Assigned(s.slot, s.conn, group)
		}
	}
	if g.loginSum != 0 {
		g.resumeBySum(s.slot)
	}
	g.login, g.loginSum = nil, 0
}

func (s *Start) finishGuest(greet func(pos string)) {
	t := s.tracker
	complete := s.request.Last == "" || t.stored.ResumeGuest(s.slot, s.conn, s.position)
	start := t.stored.Position(s.slot, s.conn)
	if complete {
		greet(start)
		return
	}
	if start == "" { // a position without a store replaces the client's, so that the gap does not repeat
		start = string(wire.Pos{Epoch: t.node.Epoch}.Append(nil))
	}
	greet("") // the gap has the position
	t.connectionGap(s.slot, s.conn, s.request.Last, start)
}

// ownPosition returns the position that a client has sent, or "" if it is another user's.
func ownPosition(last, user string) string {
	if p, _ := wire.ParsePos(last); p.Foreign(wire.OwnerOf(store.Hash([]byte(user)))) {
		return ""
	}
	return last
}
