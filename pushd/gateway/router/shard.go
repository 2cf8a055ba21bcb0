package router

import (
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// shard holds the users whose hash begins with its number. Everything below mu
// is guarded by it; no two shards are ever locked at once.
type shard struct {
	r     *Router
	index uint32

	mu       sync.Mutex
	table    []slot // its whole reserved length; mask says how much is used
	mask     uint32
	users    []user
	links    []link
	blocks   []block
	userFree slab.FreeList
	linkFree slab.FreeList
	blkFree  slab.FreeList
	sessions uint32 // user-session pairs

	suspended map[suspended]int // how often
}

// user is a record of 36 bytes. Its first session lies in it; most users have
// no other.
type user struct {
	name [nameSize]byte
	handle
	next Link          // the connection's next user
	more uint32        // further sessions; threads the free list when the record is free
	log  nametable.Row // in Router.Logs; 0 unless a connection has opened it
}

// link is a further session of a user, 20 bytes.
type link struct {
	handle
	next Link   // the connection's next user
	more uint32 // the user's next session
	user uint32
}

// handle is a push.Handle aligned to four bytes.
type handle struct{ lo, hi uint32 }

func (h handle) get() push.Handle   { return push.Handle(h.hi)<<32 | push.Handle(h.lo) }
func (h *handle) set(v push.Handle) { h.lo, h.hi = uint32(v), uint32(v>>32) }

// tableMin is the first size of a shard's hash table.
const tableMin = 16

// shardUsers is the room of a shard: the hash spreads users unevenly, so each has
// a fifth more than its share.
func shardUsers(users int) int64 { return int64(users)/shards*6/5 + 256 }

// space is more than a shard of n users takes; address space only.
func space(n int64) int64 { return n*512 + 2<<20 }

func (s *shard) open(r *Router, m *slab.Mapping, index uint32, n int64) {
	table := int64(tableMin)
	for table*3/4 < n {
		table *= 2
	}
	s.r, s.index, s.mask = r, index, tableMin-1
	s.table, s.users, s.links = slab.Take[slot](m, table), slab.Take[user](m, n+1), slab.Take[link](m, 4*n+1)
	s.blocks = slab.Take[block](m, 4*n+1)
}

// Link names one session of one user: shard (6 bits), whether it is a further
// session (1), index (25). 0 is the end of a list.
type Link uint32

const (
	linkMore  = 1 << 25
	linkIndex = linkMore - 1
)

func (l Link) shard() uint32 { return uint32(l) >> (32 - shardBits) }
func (l Link) more() bool    { return l&linkMore != 0 }
func (l Link) index() uint32 { return uint32(l & linkIndex) }

func (s *shard) linkTo(i uint32, more bool) Link {
	l := Link(s.index<<(32-shardBits) | i)
	if more {
		l |= linkMore
	}
	return l
}

// session is a Link looked up: what it holds, where its next is kept.
type session struct {
	h    *handle
	next *Link
	user uint32
}

// at looks a Link up. ok is false if it does not belong to h: the caller read
// it before the connection ended or moved on.
func (s *shard) at(l Link, h push.Handle) (e session, ok bool) {
	i := l.index()
	if l.more() {
		if i > s.linkFree.High() {
			return e, false
		}
		k := &s.links[i]
		return session{&k.handle, &k.next, k.user}, k.get() == h
	}
	if i > s.userFree.High() {
		return e, false
	}
	u := &s.users[i]
	return session{&u.handle, &u.next, i}, u.get() == h
}

// attach adds a session to a user; false when there is no link left.
func (s *shard) attach(u uint32, h push.Handle, next Link) (Link, bool) {
	rec := &s.users[u]
	if rec.get() == 0 {
		rec.set(h)
		rec.next = next
		s.sessions++
		return s.linkTo(u, false), true
	}
	i := s.linkFree.Take(len(s.links), func(i uint32) *uint32 { return &s.links[i].more })
	if i == 0 {
		return 0, false
	}
	k := link{next: next, more: rec.more, user: u}
	k.set(h)
	s.links[i] = k
	rec.more = i
	s.sessions++
	return s.linkTo(i, true), true
}

// detach removes a session from its user; the connection's list must already
// lead past it.
func (s *shard) detach(l Link) {
	s.sessions--
	i := l.index()
	if !l.more() {
		s.users[i].set(0)
		s.users[i].next = 0
		return
	}
	at := &s.users[s.links[i].user].more
	for *at != i {
		at = &s.links[*at].more
	}
	*at = s.links[i].more
	s.links[i] = link{}
	s.linkFree.Give(i, &s.links[i].more)
}

// handles appends the sessions of a user.
func (s *shard) handles(u uint32, dst []push.Handle) []push.Handle {
	rec := &s.users[u]
	if h := rec.get(); h != 0 {
		dst = append(dst, h)
	}
	for i := rec.more; i != 0; i = s.links[i].more {
		dst = append(dst, s.links[i].get())
	}
	return dst
}

// holds tells whether h is among the sessions of a user, and how many there are.
func (s *shard) holds(u uint32, h push.Handle) (yes bool, n int64) {
	rec := &s.users[u]
	if v := rec.get(); v != 0 {
		yes, n = v == h, 1
	}
	for i := rec.more; i != 0; i = s.links[i].more {
		yes = yes || s.links[i].get() == h
		n++
	}
	return yes, n
}

func (s *shard) online(u uint32) bool {
	return s.users[u].get() != 0 || s.users[u].more != 0
}
