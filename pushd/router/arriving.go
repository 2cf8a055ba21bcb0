package router

import (
	"errors"
	"slices"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/handover"
	"github.com/pushfleet/pushfleet/pushd/slab"
)

// Arriving takes in what another node writes down. It belongs to one goroutine.
type Arriving struct {
	r    *Router
	refs []slab.Ref // by name
}

// Arriving makes one.
func (r *Router) Arriving() *Arriving { return &Arriving{r: r} }

// Close forgets messages whose ring has not come.
func (a *Arriving) Close() {
	for _, ref := range a.refs {
		if ref != 0 {
			a.r.msgs.Release(ref)
		}
	}
	a.refs = nil
}

var errNoMessage = errors.New("a ring names a message that has not come")

// Take reads a record of Write. With the last one it returns the ring, which is to be
// given to Adopt or Forget.
func (a *Arriving) Take(k handover.Kind, record []byte, groups []string) (*Moved, error) {
	now, clock := a.r.clock(), uint32(0)
	if k == handover.KindMessage {
		name, ref, err := a.r.msgs.Read(record)
		if err != nil {
			return nil, err
		}
		for f := handover.Read(record); f.Next(); {
			if f.Num == 9 {
				clock = uint32(f.Uint)
			}
		}
		meta := a.r.msgs.Meta(ref)
		meta.At += int64(int32(now-clock)) * 1e6
		meta.Key, meta.ID = 0, 0 // they mean something to their node only
		if meta.Deadline != 0 {
			meta.Deadline = max(1, meta.Deadline+now-clock)
		}
		if name == 0 || name > movedRoom || int(name) <= len(a.refs) {
			a.Close()
		}
		for len(a.refs) < int(min(name, movedRoom)) {
			a.refs = append(a.refs, 0)
		}
		if len(a.refs) == 0 {
			a.r.msgs.Release(ref)
			return nil, errNoMessage
		}
		a.refs[len(a.refs)-1] = ref
		return nil, nil
	}
	m := &Moved{}
	var names []uint64
	var sent []uint32
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			m.User = f.Text()
		case 2:
			m.pos = uint32(f.Uint)
		case 5:
			m.since = uint32(f.Uint)
		case 6:
			names = f.List(names)
		case 7:
			m.marks = f.List(m.marks)
		case 8:
			m.epoch = f.Text()
		case 9:
			clock = uint32(f.Uint)
		case 10:
			sent = append(sent, uint32(f.Uint-1))
		default:
			f.Skip()
		}
	}
	m.since += now - clock
	m.blind = len(groups) == 0
	defer a.Close()
	if f.Err != nil || len(names) != len(m.marks) {
		return nil, errors.Join(f.Err, errNoMessage)
	}
	for _, n := range names {
		ref := slab.Ref(0)
		if n > 0 {
			if int(n) > len(a.refs) || a.refs[n-1] == 0 {
				a.r.Forget(m)
				return nil, errNoMessage
			}
			ref, a.refs[n-1] = a.refs[n-1], 0
		}
		m.msgs = append(m.msgs, ref)
	}
	for i, g := range append([]string{everybody}, groups...) { // what was sent there may not have come here
		if i < len(sent) && sent[i] != 0 {
			a.r.noteSentAt([]byte(g), sent[i]+now-clock)
		}
	}
	return m, nil
}

// Forget gives up a ring that came.
func (r *Router) Forget(m *Moved) {
	for _, ref := range m.msgs {
		if ref != 0 {
			r.msgs.Release(ref)
		}
	}
	m.msgs = nil
}

// Hold keeps a user who is not here, as if he had been: another node is to give his ring.
func (r *Router) Hold(user string) error {
	s, tag := r.lookup([]byte(user))
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _, err := s.guest(tag, []byte(user))
	return err
}

// guest is a user with a ring, who need not have been here.
func (s *shard) guest(tag uint32, name []byte) (u, ring uint32, err error) {
	_, u = s.find(tag, name)
	fresh := u == 0
	if fresh {
		if u = s.insert(tag, name); u == 0 {
			return 0, 0, ErrFull
		}
	}
	had := s.users[u].ring != 0
	if ring = s.makeRing(u); ring == 0 {
		if fresh {
			s.remove(u)
		}
		return 0, 0, ErrFull
	}
	if !had && !s.online(u) {
		s.hold(ring, s.r.clock())
	}
	if fresh && s.r.came != nil {
		s.r.came(false, name)
	}
	return u, ring, nil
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
		all = append(all, Recall{User: string(s.appendName(nil, &s.users[g.user])), Epoch: s.r.epoch, After: g.pos - g.count})
	}
	return all
}

// Adopt puts what another node has of a user into his ring, and holds him if he is not
// here. fresh is what other connections of his have missed: one reference each for every
// handle in to is the caller's.
func (r *Router) Adopt(m *Moved) (fresh []Replay, to []push.Handle, err error) {
	defer r.Forget(m)
	fresh, to, err = r.adopt(m)
	if r.ringBytes.Load() > r.knobs.ReplayBytes.Get() {
		r.giveWay()
	}
	return fresh, to, err
}

func (r *Router) adopt(m *Moved) (fresh []Replay, to []push.Handle, err error) {
	s, tag := r.lookup([]byte(m.User))
	s.mu.Lock()
	defer s.mu.Unlock()
	u, ring, err := s.guest(tag, []byte(m.User))
	if err != nil {
		return nil, nil, err
	}
	var told []uint64 // by that node before: what is not here of it, the user has had there
	if p := s.past(ring, m.epoch); p != nil {
		told, m.had = p.marks, slices.DeleteFunc(p.had, func(mark uint64) bool { return !slices.Contains(m.marks, mark) })
	}
	here := s.byMark(ring)
	for i, mark := range m.marks {
		if m.msgs[i] == 0 && here[mark] == 0 && !slices.Contains(told, mark) {
			m.had = append(m.had, mark)
		}
	}
	s.remember(ring, &m.past)
	known := slices.IndexFunc(m.marks, func(mark uint64) bool { return here[mark] != 0 })
	older := known
	if known < 0 {
		older = len(m.marks)
		for m.Given && len(here) == 0 && older > 0 && m.msgs[older-1] != 0 && !r.settled(m.msgs[older-1], r.clock()) {
			older-- // it may be on its way to connections here, and will count as come
		}
	}
	for i := older - 1; i >= 0 && s.pushOldest(ring, m.msgs[i], m.marks[i]); i-- {
	}
	for i := older; i < len(m.marks); i++ {
		switch n := here[m.marks[i]]; {
		case m.msgs[i] == 0, n == 0 && slices.Contains(told, m.marks[i]):
		case n == 0 && m.Given && s.online(u) && r.settled(m.msgs[i], r.clock()): // he is past it
		case n == 0:
			pos, _ := s.append(u, m.msgs[i], m.marks[i])
			fresh = append(fresh, Replay{m.msgs[i], pos})
		case s.nodes[n].msg == 0:
			r.msgs.Retain(m.msgs[i], 1)
			s.nodes[n].msg = m.msgs[i]
			r.ringBytes.Add(s.cost(m.msgs[i]))
		}
	}
	if len(fresh) > 0 {
		to = s.handles(u, nil)
		for _, f := range fresh {
			r.msgs.Retain(f.Msg, int32(len(to)))
		}
	}
	return fresh, to, nil
}

// remember notes what positions of another node mean for a ring.
func (s *shard) remember(ring uint32, p *past) {
	if s.pasts == nil {
		s.pasts, s.pastAt = map[uint32][]past{}, map[uint32]uint32{}
	}
	all := slices.DeleteFunc(s.pasts[ring], func(o past) bool { return o.epoch == p.epoch })
	if len(all) == pastsMax {
		all = slices.Delete(all, 0, 1)
	}
	s.pasts[ring], s.pastAt[ring] = append(all, *p), s.r.clock()
}

// pushOldest puts a message before all others of a ring; false if there is no room, or
// the ring has lost what was in between.
func (s *shard) pushOldest(ring uint32, msg slab.Ref, mark uint64) bool {
	g := &s.rings[ring]
	if g.pos-g.count != g.base || g.base <= 1 || int64(g.count) >= s.r.knobs.ReplayMessages.Get() {
		return false
	}
	n := s.nodeFree.take(len(s.nodes), func(i uint32) *uint32 { return &s.nodes[i].next })
	if n == 0 {
		return false
	}
	s.nodes[n] = node{msg: msg, mark: mark, next: g.head}
	if g.head = n; g.count == 0 {
		g.tail = n
		s.lru.pushLast(ring, s.lruLinks)
	}
	g.count++
	g.base--
	if msg != 0 {
		s.r.msgs.Retain(msg, 1)
		s.r.ringBytes.Add(s.cost(msg))
	}
	s.touch(ring)
	return true
}
