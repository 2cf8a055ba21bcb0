package router

import (
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/keyed"
	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Broadcasts are not replayed, and neither are messages to a group for which a client has sent no
// position. A returning client gets a gap if there was such a message while it may have been away. That
// is decided by the clock for a broken connection, and by count for a poll, which is away for less than a tick.

// places is how many groups are told apart. As they share them, a gap may be for another one.
const places = 1024

// sends knows when groups were sent something. It outlives their members, who may come back.
type sends struct {
	sent     [places]atomic.Uint32  // ms clock of the last message
	sentTurn [places]atomic.Uint64  // and which one that was
	turns    atomic.Uint64          // messages to many so far
	left     [places]atomic.Uint32  // ms clock when the last member of a group left
	coming   [][places]atomic.Int32 // by loop: messages that it has not taken yet
	lasts    *knob.Duration         // how long other nodes send to a group that all have left; nil without any
	clock    func() uint32          // nil: nobody asks
	secret   keyed.Key
}

// Place stands for a group, or for everybody if it has no name. It is never 0.
func (g *sends) Place(group []byte) uint32 {
	if len(group) == 0 {
		return places
	}
	return 1 + uint32(g.secret.Sum(group)%(places-1))
}

// Route says where on this node a frame for many goes.
type Route struct {
	Everyone bool
	Group    uint32 // index; 0 if the group has no members
	Place    uint32
	Tag      grouplog.Tag
	On       LoopSet // for each of these loops, Taken must follow
}

// SendLogged is Send for a published message, which it adds to the group's log if there is one; see
// grouplog.Set.Append.
func (g *Groups) SendLogged(name []byte, msg slab.Ref, mark uint64) (slab.Ref, Route) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	route := g.send(name)
	msg, route.Tag = g.Logs.Append(name, msg, mark)
	return msg, route
}

// Send notes a frame for a group, or for everybody if the name is empty.
func (g *Groups) Send(name []byte) Route {
	g.mu.RLock() // who joins is either found, or finds the note
	defer g.mu.RUnlock()
	return g.send(name)
}

func (g *Groups) send(name []byte) Route {
	place, idx, on := g.Place(name), uint32(0), LoopSet{}
	if e := g.byName[string(name)]; e != nil {
		idx, on = e.id, e.on
	}
	for loop := range g.loops {
		if len(name) == 0 || on.Has(loop) {
			on.set(loop, true)
			g.coming[loop][place%places].Add(1)
		}
	}
	g.sent[place%places].Store(max(1, g.clock()))
	last, turn := &g.sentTurn[place%places], g.turns.Add(1)
	for was := last.Load(); was < turn && !last.CompareAndSwap(was, turn); {
		was = last.Load()
	}
	return Route{Everyone: len(name) == 0, Group: idx, Place: place, On: on}
}

// Taken says that a message of Send has come to a loop, or never will.
func (g *sends) Taken(loop int, place uint32) {
	if place != 0 {
		g.coming[loop][place%places].Add(-1)
	}
}

// KnowsGroup tells whether a group has members here, or had some who may come back to
// what they missed.
func (r *Router) KnowsGroup(name []byte) bool {
	if idx, _ := r.GroupLookup(name); idx != 0 {
		return true
	}
	at := r.left[r.Place(name)%places].Load()
	return at != 0 && r.Keeps() && int64(r.clock()-at) < r.knobs.ReplayTTL.Get().Milliseconds()
}

// lapse takes it that a group without members was sent something when other nodes stopped telling.
func (g *sends) lapse(place uint32) {
	left, sent := g.left[place].Load(), g.sent[place].Load()
	if left == 0 || g.lasts == nil {
		return
	}
	if at := left + uint32(g.lasts.Get().Milliseconds()); int32(g.clock()-at) >= 0 {
		g.sent[place].CompareAndSwap(sent, later(sent, at))
	}
}

// later is that of two times of the ms clock; 0 is never.
func later(a, b uint32) uint32 {
	if a == 0 || b != 0 && int32(b-a) > 0 {
		return b
	}
	return a
}

// lastSent is the last message to everybody or to one of some groups.
func (g *sends) lastSent(groups []string) (at uint32, turn uint64) {
	at, turn = g.sent[0].Load(), g.sentTurn[0].Load()
	for _, name := range groups {
		p := g.Place([]byte(name)) % places
		at, turn = later(at, g.sent[p].Load()), max(turn, g.sentTurn[p].Load())
	}
	return at, turn
}

// absence is since when a client that comes back may not have heard.
type absence struct {
	away  bool   // its connection is known to have ended
	since uint32 // ms clock of that, else of now
	turn  uint64 // see ring

	elsewhere bool   // it was on another node,
	sent      uint32 // which had the last message to many then
}

func (s *shard) absence(g *ring, away bool) absence {
	a := absence{away: away, since: s.r.clock(), turn: g.turn}
	if g.deaf != 0 {
		a.since = g.deaf
	} else if away {
		a.since = g.since
	}
	return a
}

// leftAt notes that a client is away though its user is not.
func (g *ring) leftAt(at uint32) {
	if g.deaf == 0 {
		g.deaf = max(1, at)
	}
}

// listen notes that a client hears from now on. Nothing tells which of several it is. So
// once one has missed something, a hole says that to all who are away.
func (s *shard) listen(i uint32, q *Resume) {
	g, now := &s.rings[i], s.r.turns.Load()
	q.absence = s.absence(g, q.away)
	switch {
	case g.deaf != 0 && s.r.Unheard(q, 0):
		s.aside(i, node{})
		g.deaf, g.turn = 0, now
	case g.deaf == 0 && q.away:
		g.turn = now
		s.passed(i, q.After)
	}
}

// passed frees holes that the only client of a user has behind it. A few may stay for the sake of
// messages before them.
func (s *shard) passed(i, pos uint32) {
	const few = 2
	for g := &s.rings[i]; g.count > 0 && int32(g.pos-pos) >= 0 && len(s.aliases[i]) == 0; s.popOldest(i) {
		if n := &s.nodes[g.head]; int32(pos-g.first()) <= int32(n.detour()) || n.msg != 0 && g.extra <= few {
			return
		}
	}
}

// Unheard tells whether a client that came back, and is in its groups again, may have missed a
// message to many. A connection is found dead timeout ms after it is.
func (r *Router) Unheard(q *Resume, timeout uint32) bool {
	at, turn := q.sent, q.turn
	if !q.elsewhere {
		at, turn = r.lastSent(q.Groups)
	}
	if q.Poll && q.away {
		timeout = 0
	}
	return at != 0 && int32(at-q.since+timeout) > 0 || q.Poll && turn > q.turn
}

// Answered notes that a poll ends with all to many that its loop has taken. Only that loop may call it.
func (r *Router) Answered(h push.Handle, head Link, groups []string) {
	turn, coming := r.turns.Load(), &r.coming[h.Loop()]
	n := coming[0].Load()
	for _, name := range groups {
		n += coming[r.Place([]byte(name))%places].Load()
	}
	if n == 0 {
		r.alone(h, head, func(s *shard, ring uint32) { s.rings[ring].turn = turn })
	}
}

// Number gives a message to many a position for a poll, or 0. It is that of a hole: if the answer
// is lost, the next poll comes from before it. Only the loop that owns h may call it.
func (r *Router) Number(h push.Handle, head Link) (pos uint32) {
	r.alone(h, head, func(s *shard, ring uint32) { pos = s.aside(ring, node{}) })
	return pos
}

// Tear gives q a gap which is told again if it does not arrive. Only the loop that owns h may call it.
func (r *Router) Tear(h push.Handle, head Link, q *Resume) {
	if !q.Gap && r.Number(h, head) == q.Pos+1 {
		q.endAt(q.Pos + 1)
	}
	q.Gap = true
}

// alone calls f with the ring of the first user of h, unless he has other clients.
func (r *Router) alone(h push.Handle, head Link, f func(s *shard, ring uint32)) {
	r.walk(h, head, func(s *shard, _ Link, e session) bool {
		i := s.users[e.user].ring
		if _, sessions := s.holds(e.user, 0); i != 0 && sessions <= 1 && s.rings[i].deaf == 0 {
			f(s, i)
		}
		return false
	})
}
