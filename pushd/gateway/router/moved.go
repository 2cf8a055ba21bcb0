package router

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
)

// A node that has a ring of a user gets all his messages, also when he has left. So for who comes
// with a position of another node, the ring there says what he has missed up to some moment, and
// the ring here what follows. A message has the same mark in both. Together they become a detour
// of the ring here: no position that another client of his has changes its meaning.
//
// The result is exact because the user's owner puts these steps in order with the user's messages:
// Cut here, then Write on the other node, then Arriving and Back (or Adopt) here.

// Recall asks what a node holds for a user who comes with a position of another one.
type Recall struct {
	User   string
	Epoch  string // of the position
	After  uint32
	Groups []string // that he is in
	Poll   bool
	Given  bool // he has not come: his node stops

	Came uint32 // position in the ring here at which he has logged in
	cut  uint32 // and that up to which the other node has all
}

// Moved is a ring as another node has it.
type Moved struct {
	User    string
	pos     uint32
	nodes   []node // oldest first; without their messages those that the user has had
	aliases []alias
	absence
}

func (m *Moved) first() uint32 { return m.pos - uint32(len(m.nodes)) }

// Better tells whether m, of two answers, is to be taken rather than o.
func (m *Moved) Better(o *Moved, q *Recall) bool {
	if whole := int32(m.first()-q.After) <= 0; whole != (int32(o.first()-q.After) <= 0) {
		return whole
	}
	return int32(m.pos-o.pos) > 0
}

// Tear marks a ring as possibly incomplete, so that its clients get a gap.
func (m *Moved) Tear() { m.nodes, m.pos = append(m.nodes, node{}), m.pos+1 }

// NoteSent records a message to the client's groups that the ring's node may not have seen.
func (r *Router) NoteSent(m *Moved, age time.Duration) {
	if age < 20*24*time.Hour { // the clock wraps
		m.sent = later(m.sent, max(1, r.clock()-uint32(age.Milliseconds())))
	}
}

// alias says where the positions of a node that has stopped are in a ring.
type alias struct {
	epoch      string
	first, pos uint32 // from and to which they go
	shift      uint32 // makes one of this ring of them
	since      uint32 // see absence
	sent       uint32
}

// aliasesMax is of how many nodes a ring knows positions.
const aliasesMax = 8

// locate finds a position in a ring. That of this node has an alias without an epoch.
func (s *shard) locate(ring uint32, q *Recall) (a alias, ok bool) {
	g := &s.rings[ring]
	a = alias{first: g.first(), pos: g.pos}
	if !push.SameEpoch(q.Epoch, s.r.epoch) {
		i := slices.IndexFunc(s.aliases[ring], func(a alias) bool { return push.SameEpoch(q.Epoch, a.epoch) })
		if i < 0 {
			return a, false
		}
		a = s.aliases[ring][i]
	}
	return a, int32(a.pos-q.After) >= 0
}

// withRing calls f with the ring of a user, locked, if he has one.
func (r *Router) withRing(user string, f func(s *shard, ring uint32)) {
	s, tag := r.lookup([]byte(user))
	s.mu.Lock()
	if _, u := s.find(tag, []byte(user)); u != 0 && s.users[u].ring != 0 {
		f(s, s.users[u].ring)
	}
	s.mu.Unlock()
	if r.ringBytes.Load() > r.knobs.ReplayBytes.Get() {
		r.giveWay()
	}
}

// Has tells whether a position means something here.
func (r *Router) Has(q *Recall) (ok bool) {
	r.withRing(q.User, func(s *shard, ring uint32) { _, ok = s.locate(ring, q) })
	return ok
}

// Cut notes that whatever comes from now on is new to the user.
func (r *Router) Cut(q *Recall) {
	r.withRing(q.User, func(s *shard, ring uint32) { q.cut = s.rings[ring].pos })
}

// recall copies a ring; nil if it does not know the position. The references are the caller's.
func (s *shard) recall(ring uint32, q *Recall) *Moved {
	a, ok := s.locate(ring, q)
	if !ok {
		return nil
	}
	g := &s.rings[ring]
	m := &Moved{User: q.User, pos: g.pos - a.shift, absence: s.absenceOf(g, &a, q)}
	way := reader{pos: g.first() - a.shift, after: a.clamp(q.After)}
	for i := g.head; i != 0; i = s.nodes[i].next {
		n := s.nodes[i]
		if !way.meets(&n) && !q.Given {
			n.msg = 0
		}
		if int32(way.pos-a.first) <= 0 {
			continue
		}
		if m.nodes = append(m.nodes, n); n.msg != 0 {
			s.r.msgs.Retain(n.msg, 1)
		}
	}
	if q.Given {
		m.aliases = slices.Clone(s.aliases[ring])
	}
	return m
}

func (a *alias) clamp(pos uint32) uint32 {
	if int32(a.first-pos) > 0 {
		return a.first
	}
	return pos
}

// absenceOf is that of a client which is on another node now, or was.
func (s *shard) absenceOf(g *ring, a *alias, q *Recall) absence {
	sent, turn := s.r.lastSent(q.Groups)
	if a.epoch != "" {
		if len(q.Groups) > 0 {
			sent = max(1, s.r.clock()) // nobody was in them here, maybe
		}
		return absence{elsewhere: true, since: a.since, sent: later(sent, a.sent)}
	}
	own := s.absence(g, !s.online(g.user))
	if q.Poll && turn > own.turn {
		own.since = sent - 1
	}
	return absence{elsewhere: true, away: own.away, since: own.since, sent: sent}
}

// Back fills q for somebody who has come with a position of another node, as Login does for
// one of this node. m is used up. If it is nil and the position means nothing here either, there is
// a gap, and then what has come since he did.
func (r *Router) Back(c *Recall, m *Moved, q *Resume) {
	defer r.Forget(m)
	q.Gap, q.Messages, q.Pos = true, nil, c.Came
	r.withRing(c.User, func(s *shard, ring uint32) {
		g := &s.rings[ring]
		after, gap := c.Came, true
		if a, ok := s.locate(ring, c); ok {
			after, gap, q.absence = a.clamp(c.After)+a.shift, a.clamp(c.After) != c.After, s.absenceOf(g, &a, c)
		} else if m != nil {
			gap, q.absence = int32(m.first()-c.After) > 0, m.absence
			after = s.detour(ring, append(m.behind(c.After), s.beyond(g, c, m, gap)...))
		}
		s.replay(g, after, q)
		q.Gap = q.Gap || gap
	})
}

// behind is what is on the way of a client.
func (m *Moved) behind(after uint32) (nodes []node) {
	way := reader{pos: m.first(), after: after}
	for _, n := range m.nodes {
		if way.meets(&n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// beyond is what a ring has for a client that m has not. If m has overflowed, what is older
// than it is left out.
func (s *shard) beyond(g *ring, c *Recall, m *Moved, overflowed bool) (nodes []node) {
	there := make(map[uint64]bool, len(m.nodes))
	for _, n := range m.nodes {
		there[n.mark] = n.mark != 0
	}
	if int32(g.first()-c.Came) > 0 {
		nodes = []node{{}}
	}
	way := reader{pos: g.first(), after: c.Came}
	for i := g.head; i != 0; i = s.nodes[i].next {
		switch n := s.nodes[i]; {
		case !way.meets(&n) || n.msg == 0:
		case there[n.mark] && overflowed:
			nodes = nodes[:0]
		case n.mark == 0 || !there[n.mark] && int32(way.pos-c.cut) > 0: // without a mark it was for this node alone
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// detour adds one, and returns the position from which it is taken.
func (s *shard) detour(ring uint32, nodes []node) uint32 {
	if len(nodes) == 0 {
		return s.rings[ring].pos
	}
	for _, n := range nodes { // some are of this ring, which may have to make room
		if n.msg != 0 {
			s.r.msgs.Retain(n.msg, 1)
		}
	}
	defer s.r.release(nodes)
	return s.aside(ring, append([]node{{mark: uint64(len(nodes))}}, nodes...)...)
}

func (r *Router) release(nodes []node) {
	for _, n := range nodes {
		if n.msg != 0 {
			r.msgs.Release(n.msg)
		}
	}
}

// Forget gives up a ring that came, if any.
func (r *Router) Forget(m *Moved) {
	if m != nil {
		r.release(m.nodes)
		m.nodes = nil
	}
}

// Gone calls f with each user who is held for his return, until it is false.
func (r *Router) Gone(f func(Recall) bool) {
	for i := range r.shards {
		for _, q := range r.shards[i].absent() {
			if !f(q) {
				return
			}
		}
	}
}

func (s *shard) absent() (all []Recall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := s.gone.first; i != 0; i = s.rings[i].goneNext {
		g := &s.rings[i]
		all = append(all, Recall{User: string(s.appendName(nil, &s.users[g.user])), Epoch: s.r.epoch, After: g.first(), Given: true})
	}
	return all
}

// Hold keeps a user as if he had come and gone: a node that stops is to give his ring.
func (r *Router) Hold(q *Recall) error {
	name := []byte(q.User)
	s, tag := r.lookup(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, name)
	fresh := u == 0
	if fresh {
		if u = s.insert(tag, name); u == 0 {
			return ErrFull
		}
	}
	ring := s.makeRing(u) // there are as many places as users
	if !s.online(u) {
		if !fresh {
			s.comeBack(u, nil)
		}
		s.hold(ring, r.clock())
	}
	q.Came = s.rings[ring].pos
	return nil
}

// Adopt makes all positions of a ring good here, whose node stops. m is used up.
func (r *Router) Adopt(c *Recall, m *Moved) {
	defer r.Forget(m)
	r.withRing(c.User, func(s *shard, ring uint32) {
		shift := s.detour(ring, slices.Concat(m.nodes, s.beyond(&s.rings[ring], c, m, false))) - m.first()
		for _, a := range append(m.aliases, alias{epoch: c.Epoch, first: m.first(), pos: m.pos, since: m.since}) {
			a.first, a.sent = a.clamp(m.first()-a.shift), later(a.sent, m.sent)
			a.shift += shift
			s.remember(ring, a)
		}
	})
}

func (s *shard) remember(ring uint32, a alias) {
	if s.aliases == nil {
		s.aliases = map[uint32][]alias{}
	}
	all := append(slices.DeleteFunc(s.aliases[ring], func(o alias) bool { return o.epoch == a.epoch }), a)
	s.aliases[ring] = all[max(0, len(all)-aliasesMax):]
}
