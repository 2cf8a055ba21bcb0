package router

import (
	"cmp"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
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
	saved, err := replay.ParseRecord(record)
	if err != nil {
		return err
	}
	return r.withNewBuffer(saved.User, func(b replay.Buffer, connected bool) error { return b.Restore(&saved, in, !connected) })
}

func (r *Router) takeSelf(record []byte, in *slab.Incoming) error {
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldStart:
			r.eachShard(func(s *shard) { s.buffers.RaiseStart(uint32(f.Uint)) })
		case fieldGroupLog:
			f.Err = r.Logs.TakeOver(f.Raw, in)
		case fieldRoster:
			f.Err = r.Rosters.TakeOver(f.Raw)
		case fieldRetained:
			f.Err = r.Retained.TakeOver(f.Raw)
		case fieldRetainedEvicted:
			r.Retained.AddEvicted(f.Uint)
		default:
			r.Activity.Decode(&f)
		}
	}
	return f.Err
}

func (o *Orders) takeOver(record []byte) error {
	var user string
	var was order
	var v version
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldOrderUser:
			user = f.Text()
		case fieldOrderGroup:
			was.group = f.Text()
		case fieldOrderIn:
			was.in = f.Uint != 0
		case fieldOrderUntil:
			was.until = time.UnixMilli(f.Int())
			v.until = was.until
		case fieldOrderStamp:
			v.stamp = f.Int()
		case fieldOrderVersionUntil:
			v.until = time.UnixMilli(f.Int())
		default:
			f.Skip()
		}
	}
	if f.Err != nil {
		return f.Err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.versions.set(subject{user, was.group}, v.stamp, v.until)
	if time.Now().Before(was.until) {
		o.users[user] = append(o.users[user], was)
		o.count.Add(1)
	}
	return nil
}

func (p *Presence) takeOver(record []byte, lists *roster.Table) error {
	var group, user, info string
	listed := false    // release 0.2.0 has neither info nor lists
	left := time.Now() // of one whose connection is not handed over
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case fieldGuestGroup:
			group = f.Text()
		case fieldGuestUser:
			user = f.Text()
		case fieldGuestLeft:
			left = time.UnixMilli(f.Int())
		case fieldGuestInfo:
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
