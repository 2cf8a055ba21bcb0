package router

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/roster"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Resume is Login for a connection of a predecessor, who has let it in: the only
// error is ErrFull.
func (r *Router) Resume(user string, h push.Handle, head Link) (Link, error) {
	name := []byte(user)
	s, tag := r.lookup(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, name)
	return s.login(tag, u, name, h, head, nil)
}

// TakeOver reads a record of HandOver.
func (r *Router) TakeOver(k handover.Kind, record []byte, in *slab.Incoming) error {
	switch k {
	case handover.KindRouter:
		return r.takeSelf(record, in)
	case handover.KindOrders:
		return r.Orders.takeOver(record)
	case handover.KindGuest:
		return r.Presence.takeOver(record, r.Rosters)
	}
	var g ring
	var name []byte
	var messages, marks []uint64
	var aliases []alias
	f := handover.Read(record)
	for f.Next() {
		small := uint32(f.Uint)
		switch f.Num {
		case fieldUser:
			name = f.Raw
		case fieldPos:
			g.pos = small
		case fieldBase:
			g.base = small
		case fieldUsed:
			g.used = small
		case fieldSince:
			g.since = small
		case fieldExtra:
			g.extra = small
		case fieldDeaf:
			g.deaf = small
		case fieldTurn:
			g.turn = f.Uint
		case fieldAlias:
			aliases = append(aliases, readAlias(f.Raw))
		case fieldMessages, fieldNodes:
			messages = f.List(messages)
		case fieldMarks:
			marks = f.List(marks)
		default:
			f.Skip()
		}
	}
	if f.Err != nil {
		return f.Err
	}
	nodes := make([]node, len(messages))
	defer r.release(nodes)
	for i, m := range messages {
		if i < len(marks) {
			nodes[i].mark = marks[i]
		}
		if m == 0 {
			continue
		}
		ref, err := in.Ref(m)
		if err != nil {
			return err
		}
		nodes[i].msg = ref
	}
	return r.takeRing(name, &g, nodes, aliases)
}

func (r *Router) takeSelf(record []byte, in *slab.Incoming) error {
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			for i := range r.shards {
				s := &r.shards[i]
				s.mu.Lock()
				s.floor = max(s.floor, uint32(f.Uint))
				s.mu.Unlock()
			}
		case 2:
			copy(r.Groups.secret[:], f.List(nil))
		case 3:
			for i, at := range f.List(nil) {
				r.sent[i%places].Store(uint32(at))
			}
		case 4:
			for i, at := range f.List(nil) {
				r.left[i%places].Store(uint32(at))
			}
		case 5:
			for i, turn := range f.List(nil) {
				r.sentTurn[i%places].Store(turn)
				r.turns.Store(max(r.turns.Load(), turn))
			}
		case fieldGroupLog:
			f.Err = r.Logs.TakeOver(f.Raw, in)
		case fieldRoster:
			f.Err = r.Rosters.TakeOver(f.Raw)
		case fieldRetained:
			f.Err = r.Retained.Merge(f.Raw)
		default:
			f.Skip()
		}
	}
	return f.Err
}

func (o *Orders) takeOver(record []byte) error {
	var user string
	var was order
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			user = f.Text()
		case 2:
			was.group = f.Text()
		case 3:
			was.in = f.Uint != 0
		case 4:
			was.until = time.UnixMilli(f.Int())
		default:
			f.Skip()
		}
	}
	if f.Err != nil {
		return f.Err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.users[user] = append(o.users[user], was)
	o.count.Add(1)
	return nil
}

func (p *Presence) takeOver(record []byte, lists *roster.Table) error {
	var group, user, info string
	listed := false    // release 0.2.0 has neither info nor lists
	left := time.Now() // of one whose connection is not handed over
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			group = f.Text()
		case 2:
			user = f.Text()
		case 3:
			left = time.UnixMilli(f.Int())
		case 4:
			info, listed = f.Text(), true
		default:
			f.Skip()
		}
	}
	if f.Err != nil {
		return f.Err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.groups[group] == nil {
		p.groups[group] = map[string]*guest{}
	}
	g := p.groups[group][user]
	if g == nil {
		g = &guest{left: left}
		p.groups[group][user] = g
		p.went = append(p.went, Arrival{Group: group, User: user, Left: true, At: left.Add(leaveAfter)}) // void if the user still has a connection
	}
	if g.told, g.info, g.toldInfo = true, cmp.Or(info, g.info), info; !listed {
		lists.Apply(&message.RosterUpdate{Group: group, Silent: true, Changes: []message.MemberChange{{User: user}}}, 0)
	}
	return nil
}

// takeRing makes a user's ring what it was; the references stay the caller's.
func (r *Router) takeRing(name []byte, was *ring, nodes []node, aliases []alias) error {
	s, tag := r.lookup(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	_, u := s.find(tag, name)
	if u == 0 {
		if u = s.insert(tag, name); u == 0 {
			return ErrFull
		}
	}
	again := s.users[u].ring != 0
	i := s.makeRing(u)
	if i == 0 {
		return ErrFull
	}
	s.emptyRing(i)
	g := &s.rings[i]
	g.extra, g.deaf, g.turn = was.extra, was.deaf, was.turn
	s.pushAll(i, nodes)
	for _, a := range aliases {
		s.remember(i, a)
	}
	g.pos, g.base, g.used = was.pos, was.base, was.used
	if s.online(u) {
		return nil
	}
	if again {
		s.gone.remove(i, s.goneLinks)
		s.offline--
	}
	s.hold(i, was.since)
	return nil
}

// hold begins to keep a user without a session.
func (s *shard) hold(i, since uint32) {
	s.rings[i].since = since
	s.gone.pushLast(i, s.goneLinks)
	s.offline++
}
