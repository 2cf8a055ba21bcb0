package router

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/handover"
	"github.com/pushfleet/pushfleet/pushd/slab"
)

// Where a user has been on several nodes, each has a ring of his, with positions of its
// own. A message has the same mark in all of them: so who comes with a position of
// another node gets what he has not had, each once.

const (
	// movedRoom is how many positions are left free before the first one of a ring, for
	// messages that are older and come from another node later: as many as a ring can have.
	movedRoom = 4096
	// twiceMS is how long after a ring has come the same messages may come again.
	twiceMS = 15_000
	// onWayMS is how long after one node has got a message it is expected at the others.
	onWayMS = 2000
	// pastsMax is of how many nodes positions are known for a ring.
	pastsMax = 4
)

// everybody is the group of those who get what is sent to all.
const everybody = ""

// Recall asks what a node holds for a user who comes with a position of another one.
type Recall struct {
	User   string
	Epoch  string // of the position
	After  uint32
	Groups []string // that he is in
	Given  bool     // he has not come: his node stops
}

// Moved is a ring as another node has it.
type Moved struct {
	User  string
	Given bool // see Recall
	past
	msgs []slab.Ref // of its marks; 0 what the user has had, or is lost
}

// past is where the messages of a ring are in that of another node.
type past struct {
	epoch string
	pos   uint32   // of the last of marks
	marks []uint64 // oldest first, one for each position
	had   []uint64 // those of them that the user has had there, and that had not come here yet
	since uint32   // ms clock when the user's last session there ended
	blind bool     // nobody said what was sent to his groups meanwhile
}

// first is the position before those of marks.
func (p *past) first() uint32 { return p.pos - uint32(len(p.marks)) }

// came tells that a ring has a message already, or that its only client has.
func (s *shard) came(ring uint32, mark uint64) bool {
	if mark == 0 || len(s.pasts[ring]) == 0 || s.r.clock()-s.pastAt[ring] > twiceMS {
		return false
	}
	if s.marked(ring, mark) != 0 {
		return true
	}
	_, sessions := s.holds(s.rings[ring].user, 0)
	return sessions <= 1 && slices.ContainsFunc(s.pasts[ring], func(p past) bool { return slices.Contains(p.had, mark) })
}

// settled tells that a message was on all nodes that were to get it, by a time of the ms clock.
func (r *Router) settled(msg slab.Ref, by uint32) bool {
	return msg != 0 && int32(by-uint32(r.msgs.Meta(msg).At/1e6)) > onWayMS
}

// marked is the node of a message in a ring; 0 if it is not there.
func (s *shard) marked(ring uint32, mark uint64) uint32 {
	for i := s.rings[ring].head; i != 0 && mark != 0; i = s.nodes[i].next {
		if s.nodes[i].mark == mark {
			return i
		}
	}
	return 0
}

// byMark is the nodes of a ring by what their messages are called.
func (s *shard) byMark(ring uint32) map[uint64]uint32 {
	all := make(map[uint64]uint32, s.rings[ring].count)
	for i := s.rings[ring].head; i != 0; i = s.nodes[i].next {
		if m := s.nodes[i].mark; m != 0 {
			all[m] = i
		}
	}
	return all
}

// Has tells whether Write would find something.
func (r *Router) Has(q *Recall) bool {
	s, tag := r.lookup([]byte(q.User))
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, []byte(q.User))
	if u == 0 || s.users[u].ring == 0 {
		return false
	}
	return q.Epoch == r.epoch || s.past(s.users[u].ring, q.Epoch) != nil
}

func (s *shard) past(ring uint32, epoch string) *past {
	for i := range s.pasts[ring] {
		if p := &s.pasts[ring][i]; p.epoch == epoch {
			return p
		}
	}
	return nil
}

// Write writes down what a user has not had, as for an upgrade: messages, then the ring
// that names them. put is called with one record after the other, until it is false.
func (r *Router) Write(q *Recall, put func(handover.Kind, handover.Enc) bool) {
	m, ok := r.recall(q)
	if !ok {
		return
	}
	defer func() {
		for _, ref := range m.msgs {
			if ref != 0 {
				r.msgs.Release(ref)
			}
		}
	}()
	now := r.clock()
	names := make([]uint64, len(m.msgs))
	for i, ref := range m.msgs {
		if ref == 0 {
			continue
		}
		var e handover.Enc
		names[i] = uint64(i) + 1
		r.msgs.Describe(&e, names[i], ref)
		e.Uint(9, uint64(now))
		if !put(handover.KindMessage, e) {
			return
		}
	}
	var e handover.Enc
	e.Text(1, q.User)
	e.Uint(2, uint64(m.pos))
	e.Uint(5, uint64(m.since))
	e.List(6, names...)
	e.List(7, m.marks...)
	e.Text(8, q.Epoch)
	e.Uint(9, uint64(now))
	for _, g := range append([]string{everybody}, q.Groups...) {
		sent := r.sentTo([]byte(g)).Load()
		if q.Epoch != r.epoch && g != everybody {
			sent = now // nobody was in the group here, maybe
		}
		e.Uint(10, uint64(sent)+1)
	}
	put(handover.KindRing, e)
}

// recall finds what a user has not had. The references are the caller's.
func (r *Router) recall(q *Recall) (m Moved, ok bool) {
	s, tag := r.lookup([]byte(q.User))
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, []byte(q.User))
	if u == 0 || s.users[u].ring == 0 {
		return m, false
	}
	ring := s.users[u].ring
	g, now := &s.rings[ring], r.clock()
	add := func(mark uint64, node uint32) {
		ref := slab.Ref(0)
		if node != 0 && !s.lost(node, now) {
			ref = s.nodes[node].msg
			r.msgs.Retain(ref, 1)
		}
		m.marks, m.msgs = append(m.marks, mark), append(m.msgs, ref)
	}
	if q.Epoch == r.epoch {
		after := q.After
		if after == 0 && g.base == r.room {
			after = g.base
		}
		if int32(g.pos-after) < 0 {
			return m, false
		}
		m.pos, m.since = g.pos, now
		if !s.online(u) {
			m.since = g.since
		}
		pos := g.pos - g.count
		for i := g.head; i != 0; i = s.nodes[i].next {
			pos++
			if int32(pos-after) > 0 {
				add(s.nodes[i].mark, i)
			} else { // what he has had says where he stands among what the other node has
				add(s.nodes[i].mark, 0)
			}
		}
		return m, true
	}
	p := s.past(ring, q.Epoch)
	if p == nil || int32(p.pos-q.After) < 0 {
		return m, false
	}
	here := s.byMark(ring)
	m.since, m.pos = p.since, p.pos
	for i, mark := range p.marks {
		node := uint32(0)
		if int32(p.first()+uint32(i)+1-q.After) > 0 {
			node = here[mark]
		}
		add(mark, node)
	}
	for _, i := range s.unseen(ring, p, p.pos, s.rings[ring].pos) {
		m.pos++
		add(s.nodes[i.node].mark, i.node)
	}
	return m, true
}

// unheard is a message of a ring that a user has not had.
type unheard struct{ node, pos uint32 }

// unseen are the messages of a ring that somebody has not had who was at a position of
// another node: those behind it there, and what has come since to this one only. That is
// all that came here after a position, and what came after something that he has had.
// Where the rings have nothing of that in common, what is old is from before his time there.
func (s *shard) unseen(ring uint32, p *past, after, came uint32) (all []unheard) {
	had := make(map[uint64]bool, len(p.marks)) // false: not yet
	for i, mark := range p.marks {
		had[mark] = int32(p.first()+uint32(i)+1-after) <= 0
	}
	delete(had, 0)
	g, last, pos := &s.rings[ring], uint32(0), uint32(0)
	for i := g.head; i != 0; i = s.nodes[i].next {
		if pos++; had[s.nodes[i].mark] {
			last = pos
		}
	}
	pos = 0
	for i := g.head; i != 0; i = s.nodes[i].next {
		pos++
		since := pos > last && (last > 0 || !s.r.settled(s.nodes[i].msg, p.since))
		if before, told := had[s.nodes[i].mark]; !before && (told || since || int32(g.pos-g.count+pos-came) > 0) {
			all = append(all, unheard{i, g.pos - g.count + pos})
		}
	}
	return all
}

// Back fills q for somebody who has come with a position of another node, as Login does
// for one of this node. It is false, and there is a gap, if not all is here that he has
// missed; then q.Pos must be the position at which he has logged in.
func (r *Router) Back(c *Recall, q *Resume) (all bool) {
	s, tag := r.lookup([]byte(c.User))
	s.mu.Lock()
	defer s.mu.Unlock()
	q.Ask, q.Gap, q.Messages = true, true, nil
	_, u := s.find(tag, []byte(c.User))
	if u == 0 || s.users[u].ring == 0 {
		return false
	}
	ring := s.users[u].ring
	g := &s.rings[ring]
	came := q.Pos
	q.Pos = g.pos
	p := s.past(ring, c.Epoch)
	if p == nil || int32(p.pos-c.After) < 0 {
		q.Messages, _ = s.collect(g, min(g.pos-came, g.count))
		return false
	}
	here := s.byMark(ring)
	q.Away, q.Since, q.Gap = true, p.since, int32(p.first()-c.After) > 0 || p.blind && len(c.Groups) > 0
	for k, mark := range p.marks {
		if int32(p.first()+uint32(k)+1-c.After) > 0 && here[mark] == 0 {
			q.Gap = true
		}
	}
	now := r.clock()
	missed := s.unseen(ring, p, c.After, came)
	if _, sessions := s.holds(u, 0); sessions <= 1 {
		s.sort(ring, p, missed)
		q.Pos = g.pos
	}
	for _, m := range missed {
		if s.lost(m.node, now) {
			q.Gap = true
			continue
		}
		msg := s.nodes[m.node].msg
		r.msgs.Retain(msg, 1)
		q.Messages = append(q.Messages, Replay{msg, m.pos})
	}
	return !q.Gap
}

// sort puts what a user has not had behind all that he has, in the order of the other
// node, under new positions: so each of them tells what is missing. Those that were told
// before are followed by a gap. It changes nothing where all is in order.
func (s *shard) sort(ring uint32, p *past, missed []unheard) {
	there := make(map[uint64]int, len(p.marks))
	for i, m := range p.marks {
		there[m] = i - len(p.marks)
	}
	slices.SortStableFunc(missed, func(a, b unheard) int { return there[s.nodes[a.node].mark] - there[s.nodes[b.node].mark] })
	g, behind := &s.rings[ring], make(map[uint32]bool, len(missed))
	sorted := true
	for i, m := range missed {
		behind[m.node] = true
		sorted = sorted && m.pos == g.pos-uint32(len(missed)-1-i)
	}
	if sorted {
		return
	}
	order := make([]uint32, 0, g.count)
	for i := g.head; i != 0; i = s.nodes[i].next {
		if !behind[i] {
			order = append(order, i)
		}
	}
	g.pos += movedRoom + g.count
	g.base = g.pos - g.count
	for i := range missed {
		order = append(order, missed[i].node)
		missed[i].pos = g.base + uint32(len(order))
	}
	g.head, g.tail = order[0], order[len(order)-1]
	for k, i := range order {
		s.nodes[i].next = 0
		if k > 0 {
			s.nodes[order[k-1]].next = i
		}
	}
}
