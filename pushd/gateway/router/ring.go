package router

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// ring holds the newest messages of a resumable user: positions pos-count+1 to
// pos. 64 bytes, made when the user becomes resumable: from then on it is told
// positions, which must not jump while other users of the shard come and go.
type ring struct {
	user       uint32
	pos        uint32 // of the newest message
	base       uint32 // position before the first message ever
	count      uint32
	head, tail uint32 // nodes, oldest first; threads the free list
	used       uint32 // ms clock of the last message or resumption
	since      uint32 // ms clock at which the last session ended
	lruNext    uint32
	lruPrev    uint32
	goneNext   uint32
	gonePrev   uint32
	extra      uint32 // of count: holes and detours
	deaf       uint32 // see sent.go: ms clock since which one of several clients may be away; 0 none
	turn       uint64 // likewise: up to which message to many a poll has missed none unawares
}

// node is one position of a ring. Without a message it is the head of a detour, or a
// hole: who resumes from before that is told of a gap.
type node struct {
	msg  slab.Ref
	next uint32
	mark uint64 // what the message is called on all nodes; 0 none
}

// detourMax bounds a detour. Marks of messages are random, and so larger.
const detourMax = 1 << 16

// detour is how many of the nodes that follow are only for who stands at this one or among
// them: they are what he has missed on another node. All others go past.
func (n *node) detour() uint32 {
	if n.msg != 0 || n.mark > detourMax {
		return 0
	}
	return uint32(n.mark)
}

// reader goes through the nodes of a ring for a client that is at after.
type reader struct {
	pos, after uint32 // pos is of the last node
	skip       uint32
}

// meets tells whether the next node is on the client's way.
func (r *reader) meets(n *node) bool {
	switch r.pos++; {
	case int32(r.pos-r.after) <= 0:
	case r.skip > 0:
		r.skip--
	default:
		r.skip = n.detour()
		return r.skip == 0
	}
	return false
}

// first is the position before the oldest node.
func (g *ring) first() uint32 { return g.pos - g.count }

// nodeCost is added to a message's bytes for what keeps it.
const nodeCost = 64

// expired compares on the wrapping clock; a deadline of 0 is none.
func expired(deadline, now uint32) bool { return deadline != 0 && int32(now-deadline) >= 0 }

// append numbers a message and adds it to the user's ring; held is false if
// only the numbering was kept up.
func (s *shard) append(u uint32, msg slab.Ref, mark uint64) (pos uint32, held bool) {
	i := s.users[u].ring
	g := &s.rings[i]
	g.pos++
	if g.pos == 0 { // 0 is no position
		s.emptyRing(i)
		g.pos, g.base = 1, 0
	}
	limit := uint32(s.r.knobs.ReplayMessages.Get())
	for g.count > 0 && g.count-g.extra >= limit {
		s.popOldest(i)
	}
	if limit > 0 {
		s.pushNewest(i, msg, mark)
	}
	return g.pos, g.count > 0
}

// aside adds a hole, or a detour with its head, and returns the position of the first node.
// Such count apart from messages, up to some rings' worth.
func (s *shard) aside(i uint32, nodes ...node) (pos uint32) {
	g, n := &s.rings[i], uint32(len(nodes))
	if g.pos+n < g.pos { // 0 is no position
		s.emptyRing(i)
		g.pos, g.base = 0, 0
	}
	for g.extra > 0 && int64(g.extra+n) > 4*(s.r.knobs.ReplayMessages.Get()+2) {
		s.popOldest(i)
	}
	g.pos += n
	g.extra += n
	s.pushAll(i, nodes)
	return g.pos - n + 1
}

// pushAll leaves a ring empty if there is no room for all.
func (s *shard) pushAll(i uint32, nodes []node) {
	for _, n := range nodes {
		if s.pushNewest(i, n.msg, n.mark); s.rings[i].count == 0 {
			return
		}
	}
}

// makeRing returns the user's ring, a new one if it has none. There are as many
// places as users; 0 is none.
func (s *shard) makeRing(u uint32) uint32 {
	rec := &s.users[u]
	if rec.ring != 0 {
		return rec.ring
	}
	i := s.ringFree.take(len(s.rings), func(i uint32) *uint32 { return &s.rings[i].head })
	if i == 0 {
		return 0
	}
	s.rings[i] = ring{user: u, pos: s.floor, base: s.floor, turn: s.r.turns.Load()}
	rec.ring = i
	return i
}

func (s *shard) pushNewest(i uint32, msg slab.Ref, mark uint64) {
	g := &s.rings[i]
	n := s.nodeFree.take(len(s.nodes), func(i uint32) *uint32 { return &s.nodes[i].next })
	if n == 0 {
		s.emptyRing(i) // positions held must be without a hole
		return
	}
	if msg != 0 {
		s.r.msgs.Retain(msg, 1)
		s.r.ringBytes.Add(s.cost(msg))
	}
	s.nodes[n] = node{msg: msg, mark: mark}
	if g.count == 0 {
		g.head = n
		s.lru.pushLast(i, s.lruLinks)
	} else {
		s.nodes[g.tail].next = n
	}
	g.tail = n
	g.count++
	s.touch(i)
}

func (s *shard) cost(msg slab.Ref) int64 { return int64(s.r.msgs.Meta(msg).Len) + nodeCost }

// popOldest drops a message, a hole or a whole detour.
func (s *shard) popOldest(i uint32) {
	g := &s.rings[i]
	first := &s.nodes[g.head]
	n := 1 + first.detour()
	if first.msg == 0 {
		g.extra -= n
	}
	for range n {
		s.popNode(i)
	}
}

func (s *shard) popNode(i uint32) {
	g := &s.rings[i]
	n := g.head
	msg := s.nodes[n].msg
	g.head = s.nodes[n].next
	g.count--
	s.nodeFree.give(n, &s.nodes[n].next)
	if msg != 0 {
		s.r.ringBytes.Add(-s.cost(msg))
		s.r.msgs.Release(msg)
	}
	if g.count == 0 {
		g.head, g.tail = 0, 0
		s.lru.remove(i, s.lruLinks)
	}
}

// emptyRing drops a ring's messages; the numbering stays.
func (s *shard) emptyRing(i uint32) {
	for s.rings[i].count > 0 {
		s.popNode(i)
	}
	s.rings[i].extra = 0
}

// touch makes a ring with messages the most recently used.
func (s *shard) touch(i uint32) {
	s.rings[i].used = s.r.clock()
	if s.lru.last != i {
		s.lru.remove(i, s.lruLinks)
		s.lru.pushLast(i, s.lruLinks)
	}
}

// keep holds a user whose last session has ended, if it is resumable.
func (s *shard) keep(u uint32) bool {
	i := s.users[u].ring
	if i == 0 {
		return false
	}
	if s.r.knobs.ReplayTTL.Get() == 0 && !s.r.telling.Load() {
		s.dropRing(i)
		return false
	}
	s.hold(i, s.r.clock())
	return true
}

// comeBack ends the keeping of a user that has logged in again.
func (s *shard) comeBack(u uint32, q *Resume) {
	i := s.users[u].ring
	g := &s.rings[i]
	if q == nil || !q.Epoch { // who has left is not who comes
		g.leftAt(g.since)
	}
	if q != nil {
		q.away = true
	}
	s.gone.remove(i, s.goneLinks)
	s.offline--
}

// dropRing forgets a ring. Whoever resumes from a position in it must see a
// gap, hence no later ring of the shard numbers from below.
func (s *shard) dropRing(i uint32) {
	g := &s.rings[i]
	s.emptyRing(i)
	if next := g.pos + 1; int32(next-s.floor) > 0 {
		s.floor = next
	}
	s.users[g.user].ring = 0
	delete(s.aliases, i)
	s.ringFree.give(i, &g.head)
}

// list is a doubly linked list of rings through two of their fields.
type list struct{ first, last uint32 }

func (s *shard) lruLinks(i uint32) (next, prev *uint32) {
	return &s.rings[i].lruNext, &s.rings[i].lruPrev
}

func (s *shard) goneLinks(i uint32) (next, prev *uint32) {
	return &s.rings[i].goneNext, &s.rings[i].gonePrev
}

func (l *list) pushLast(i uint32, links func(uint32) (next, prev *uint32)) {
	next, prev := links(i)
	*next, *prev = 0, l.last
	if l.last != 0 {
		n, _ := links(l.last)
		*n = i
	} else {
		l.first = i
	}
	l.last = i
}

func (l *list) remove(i uint32, links func(uint32) (next, prev *uint32)) {
	next, prev := links(i)
	if *prev != 0 {
		n, _ := links(*prev)
		*n = *next
	} else {
		l.first = *next
	}
	if *next != 0 {
		_, p := links(*next)
		*p = *prev
	} else {
		l.last = *prev
	}
	*next, *prev = 0, 0
}

// expirePerLock bounds how long Expire holds a shard.
const expirePerLock = 256

// Expire forgets users whose last session ended replay.ttl ago or longer. now
// is the node's millisecond clock; call it about once a second.
func (r *Router) Expire(now uint32) {
	if r.telling.Load() {
		return
	}
	r.expireLogs()
	ttl := uint32(r.knobs.ReplayTTL.Get() / time.Millisecond)
	for i := range r.shards {
		for r.shards[i].expire(now, ttl) {
		}
	}
}

// expire returns true if there may be more to do.
func (s *shard) expire(now, ttl uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range expirePerLock {
		i := s.gone.first
		if i == 0 || now-s.rings[i].since < ttl {
			return false
		}
		u := s.rings[i].user
		s.gone.remove(i, s.goneLinks)
		s.offline--
		s.dropRing(i)
		s.remove(u)
	}
	return true
}

// giveWay empties the least recently used rings until a sixteenth of the
// budget is free, so that not every publish has to search.
func (r *Router) giveWay() {
	if !r.giving.TryLock() {
		return // somebody is at it
	}
	defer r.giving.Unlock()
	limit := r.knobs.ReplayBytes.Get()
	for r.ringBytes.Load() > limit-limit/16 {
		s := r.oldest()
		if s == nil {
			return
		}
		s.mu.Lock()
		if i := s.lru.first; i != 0 {
			s.emptyRing(i)
		}
		s.mu.Unlock()
	}
}

// oldest returns the shard with the least recently used ring; nil if no ring
// holds anything.
func (r *Router) oldest() (old *shard) {
	now, age := r.clock(), uint32(0)
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		if first := s.lru.first; first != 0 {
			if a := now - s.rings[first].used; old == nil || a > age {
				old, age = s, a
			}
		}
		s.mu.Unlock()
	}
	return old
}
