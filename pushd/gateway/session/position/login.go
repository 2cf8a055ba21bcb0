package position

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// login is a resumable connection whose subscriptions are still searching for their positions. A client that resumes
// gets at most one gap for all of them, so that decision waits for the last.
type login struct {
	last       string // the position that the client has sent
	fromHere   bool   // this node has issued it
	incomplete bool   // the client needs a gap, whatever the logs say
	staleList  string // a presence group for which a poll needs a gap of its own
	user       router.Resume
	turn       int64 // for the client's next position

	pausedUntil        int64                   // 0 once the output is no longer paused
	hello              func(pos string) []byte // encodes that frame
	showDue            bool                    // see show
	greeted            bool                    // the hello may have been written
	helloFrom, helloTo int                     // among the control frames
}

// The hello waits for the searches, so that it can have a position that every node knows. helloWaitMax keeps a failed
// node from delaying the client further.
const helloWaitMax = time.Second

// resuming reports whether a connection must keep the position that its client has sent.
func (t *Tracker) resuming(slot uint32) bool {
	if len(t.logins) == 0 {
		return false
	}
	l := t.logins[t.conns.Handle(slot)]
	return l != nil && l.last != ""
}

// searching reports whether a login waits for other nodes.
func (t *Tracker) searching(slot uint32) bool {
	return t.logs.first(slot, func(r *subscription) bool { return r.searches && (r.atLogin || r.summed || r.name.IsUser) }) != nil
}

// beginLogin queues the hello, and concludes the login as soon as it can. valid is the client's position if that is its own.
func (t *Tracker) beginLogin(slot uint32, c *conn.Conn, l *login, valid string) {
	greet := func(pos string) {
		l.helloFrom = t.out.ControlLen(slot)
		t.out.QueueControl(slot, l.hello(pos))
		l.helloTo = t.out.ControlLen(slot)
	}
	if !t.searching(slot) {
		t.conclude(slot, c, l, func(pos string) {
			if pos == "" && !l.fromHere && t.others != nil { // like the hello of a login that has to search
				pos = valid
			}
			greet(pos)
		})
		return
	}
	if l.last == "" {
		t.out.SetProof(slot, t.out.Proof(slot).WithTurn(l.turn))
		valid = t.tellPosition(slot, c)
	}
	greet(valid)
	h := t.conns.Handle(slot)
	t.logins[h] = new(*l)
	t.logins[h].pausedUntil = t.loop.Now() + int64(helloWaitMax)
	t.out.Pause(h)
}

// continueLogin is called when a search has ended.
func (t *Tracker) continueLogin(slot uint32, c *conn.Conn) {
	h := t.conns.Handle(slot)
	l := t.logins[h]
	if l == nil || t.searching(slot) {
		return
	}
	delete(t.logins, h)
	t.endPause(h, l)
	if !c.Receiving() {
		return
	}
	t.conns.UpdateClock()
	if l.last != "" {
		t.conclude(slot, c, l, nil)
		t.stored.Schedule(slot)
		return
	}
	if l.greeted || c.Queue.Count > 0 {
		return // a ping brings the position
	}
	t.conclude(slot, c, l, func(pos string) {
		if last := t.out.ReplaceControl(slot, l.helloFrom, l.helloTo, l.hello(pos)); !last {
			t.owed[slot] = true // a later frame may have the earlier position
		}
	})
}

func (t *Tracker) endPause(h push.Handle, l *login) {
	if l.pausedUntil != 0 {
		l.pausedUntil = 0
		t.out.Unpause(h)
		if l.showDue {
			t.show(h)
		}
	}
}

// show begins the positions of a connection's user, as soon as no search holds its hello back. A client that leaves
// before its hello has no position, so its login must not date the positions of the user's next one.
func (t *Tracker) show(h push.Handle) {
	if l := t.logins[h]; l != nil && l.pausedUntil != 0 {
		l.showDue = true
	} else if c := t.conns.At(h); c != nil && c.Is(conn.FlagResume) {
		t.userLog(h.Slot(), c).Show()
	}
}

// BeforeFlush notes that a connection's hello may be written now. A closing connection writes it despite a pause.
func (t *Tracker) BeforeFlush(slot uint32, c *conn.Conn) {
	if len(t.logins) == 0 || t.out.IsPaused(slot, c) {
		return
	}
	if l := t.logins[t.conns.Handle(slot)]; l != nil && !l.greeted {
		l.greeted = true
		t.userLog(slot, c).Show()
	}
}

// endPauses lets the hellos go that have waited until a time.
func (t *Tracker) endPauses(until int64) {
	for h, l := range t.logins {
		if until >= l.pausedUntil {
			t.endPause(h, l)
		}
	}
}

// placeUser sets a connection's place to the client's position in its user's log. The log has gone on while the login
// waited for its other searches, so it may no longer have that position.
func (g *Subscriptions) placeUser(slot uint32, r *subscription) {
	if r.placed && !r.log.Valid(r.place) { // it has adopted other positions
		r.placed = false
		g.find(g.conns.Handle(slot), r)
	}
	if !r.placed {
		return
	}
	place, position, _ := r.log.Start(r.place.At)
	if r.placed = place == r.place; r.placed {
		g.tracker.states[slot] = placeOf(place.At, position)
	}
}

// conclude gives a client its first position on this connection. greet is nil if it has had its hello.
func (t *Tracker) conclude(slot uint32, c *conn.Conn, l *login, greet func(pos string)) {
	g := t.logs
	all := slices.Clone(g.starting[t.conns.Handle(slot)])
	if l.last == "" {
		for _, r := range all {
			if !r.resumes && !r.searches && (r.summed || r.name.IsUser) {
				g.settle(slot, c, r)
			}
		}
		t.out.SetProof(slot, t.out.Proof(slot).WithTurn(l.turn))
		greet(t.tellPosition(slot, c))
		return
	}

	user := g.toUser(slot)
	g.placeUser(slot, user)
	t.countReturn(slot, c, l, user)
	gap := l.incomplete || user.placed && user.log.Any(user.place, t.isLate)
	var restarted []*subscription
	for _, r := range all {
		if r.atLogin && !r.placed {
			missed := g.hasMissed(r, user)
			gap = gap || missed
			restarted = append(restarted, r)
			r.atLogin = missed
		}
	}
	frames := make([]protocol.GroupPosition, len(restarted))
	for i, r := range restarted {
		frames[i] = protocol.GroupPosition{Group: r.name.Text, GroupPos: g.skipMissing(slot, c, r)}
	}
	g.updateSum(slot, c)
	t.out.SetProof(slot, t.out.Proof(slot).WithTurn(l.turn))
	start := t.tellPosition(slot, c)

	switch {
	case gap && greet != nil:
		greet("") // the gap has the position, because the hello could be the only frame that arrives
	case greet != nil:
		greet(start)
	case !gap && (!user.log.Exists() || user.place == user.log.End()):
		t.out.Event(slot, c, protocol.Ping{Pos: start})
	}
	if gap {
		t.connectionGap(slot, c, l.last, start)
	} else if l.staleList != "" {
		t.staleList(slot, c, l.staleList)
	}
	for i, r := range restarted {
		g.finishRestart(slot, c, r, frames[i], r.atLogin)
	}
	for _, r := range all {
		r.atLogin = false
	}
	t.resumesAtLogin = true
	g.keep(t.conns.Handle(slot), func(r *subscription) bool {
		return r.log.Exists() && (r != user || !g.step(slot, c, r)) || !r.log.Exists() && !slices.Contains(restarted, r)
	})
	t.resumesAtLogin = false
}
