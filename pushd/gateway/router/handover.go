package router

import (
	"errors"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Telling is what a successor knows of replay rings.
type Telling struct {
	r    *Router
	link *handover.Link
	out  *slab.Outgoing
	told [shards][]ring // as they were told, by their place

	looked, sent int           // rings in the current round
	work         handover.Work // since the last pause, without new messages

	name     []byte
	messages []uint64
	marks    []uint64
	enc      handover.Enc
}

// Tell begins to tell of them by link; their messages go by out. Until End no ring is
// forgotten, which the successor would have to be told.
func (r *Router) Tell(link *handover.Link, out *slab.Outgoing) *Telling {
	r.telling.Store(true)
	return &Telling{r: r, link: link, out: out}
}

// End is for a node that goes on.
func (t *Telling) End() { t.r.telling.Store(false) }

// ringsPerLock bounds how long those who publish wait for a look at rings.
const ringsPerLock = 64

// ringBytesPerSend is the size from which records are sent before the end of a round.
const ringBytesPerSend = 16 << 10

// Rings tells of replay rings, and of users who are away, what is new since the last
// call. Messages may be published meanwhile. After each few rings it calls spend, without
// a lock, with their work. It returns how many rings it has sent, and how many there are.
func (t *Telling) Rings(spend func(handover.Work)) (sent, all int, err error) {
	t.looked, t.sent = 0, 0
	named := t.out.Named()
	pause := func() {
		now := t.out.Named()
		spend(t.work + handover.Work(now-named)*handover.WorkMessage)
		t.work, named = 0, now
	}
	t.r.Logs.Precopy(t.out, pause)
	for i := range t.r.shards {
		for from := uint32(1); from != 0; pause() {
			from = t.r.shards[i].handOver(t, from)
			if t.link.Waiting() < ringBytesPerSend {
				continue
			}
			if err := t.link.Flush(); err != nil {
				return 0, 0, err
			}
		}
	}
	return t.sent, t.looked, t.link.Flush()
}

// Rest is Rings at full speed.
func (t *Telling) Rest() error {
	_, _, err := t.Rings(func(handover.Work) {})
	return err
}

// handOver looks at some rings from one on, and returns the next; 0 is the end.
func (s *shard) handOver(t *Telling, from uint32) (next uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	told := &t.told[s.index]
	if more := int(s.ringFree.high) + 1 - len(*told); more > 0 {
		*told = append(*told, make([]ring, more)...)
	}
	for i := from; i <= s.ringFree.high; i++ {
		if i == from+ringsPerLock {
			return i
		}
		g := &s.rings[i]
		if g.user == 0 || s.users[g.user].ring != i {
			continue // given back
		}
		t.looked++
		t.work += handover.WorkLook
		now := *g
		now.lruNext, now.lruPrev, now.goneNext, now.gonePrev = 0, 0, 0, 0
		if s.online(g.user) {
			now.since = 0
		}
		if now == (*told)[i] {
			continue
		}
		(*told)[i] = now
		t.sent++
		t.ring(s, g)
		t.work += handover.WorkChange + handover.Work(len(t.messages))*handover.WorkReference
	}
	return 0
}

func (t *Telling) ring(s *shard, g *ring) {
	t.name, t.messages, t.marks, t.enc = s.appendName(t.name[:0], &s.users[g.user]), t.messages[:0], t.marks[:0], t.enc[:0]
	for i := g.head; i != 0; i = s.nodes[i].next {
		name := uint64(0)
		if msg := s.nodes[i].msg; msg != 0 {
			name = t.out.Name(msg)
		}
		t.messages = append(t.messages, name)
		t.marks = append(t.marks, s.nodes[i].mark)
	}
	t.enc.Bytes(fieldUser, t.name)
	t.enc.Uint(fieldPos, uint64(g.pos))
	t.enc.Uint(fieldBase, uint64(g.base))
	t.enc.Uint(fieldUsed, uint64(g.used))
	since := g.since
	if s.online(g.user) {
		since = s.r.clock() // a connection that is not handed over ends now
	}
	t.enc.Uint(fieldSince, uint64(since))
	if g.extra == 0 {
		t.enc.List(fieldMessages, t.messages...)
	} else { // to a build that knows no detours the ring is empty
		t.enc.List(fieldNodes, t.messages...)
	}
	t.enc.Uint(fieldExtra, uint64(g.extra))
	t.enc.Uint(fieldDeaf, uint64(g.deaf))
	t.enc.Uint(fieldTurn, g.turn)
	appendAliases(&t.enc, s.aliases[s.users[g.user].ring])
	if s.r.epoch != "" {
		t.enc.List(fieldMarks, t.marks...)
	}
	t.link.Add(handover.KindRing, t.enc)
}

// HandOver tells a successor of all else, and what is new of replay rings. Nobody may
// publish meanwhile.
func (t *Telling) HandOver() error {
	if err := t.Rest(); err != nil {
		return err
	}
	r, link, floor := t.r, t.link, uint32(0)
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		floor = max(floor, s.floor)
		s.mu.Unlock()
	}
	var e handover.Enc
	e.Uint(1, uint64(floor))
	e.List(2, r.Groups.secret[:]...)
	var sent, left, turns [places]uint64
	for i := range places {
		sent[i], left[i], turns[i] = uint64(r.sent[i].Load()), uint64(r.left[i].Load()), r.sentTurn[i].Load()
	}
	e.List(3, sent[:]...)
	e.List(4, left[:]...)
	e.List(5, turns[:]...)
	if err := link.Put(handover.KindRouter, e); err != nil {
		return err
	}
	in := func(field int) func(handover.Enc) error {
		return func(record handover.Enc) error {
			var e handover.Enc
			e.Bytes(field, record)
			return link.Put(handover.KindRouter, e)
		}
	}
	if err := errors.Join(r.Logs.HandOver(t.out, in(fieldGroupLog)), r.Rosters.HandOver(in(fieldRoster))); err != nil {
		return err
	}
	for _, v := range r.Retained.All() {
		if err := in(fieldRetained)(v.Append(nil)); err != nil {
			return err
		}
	}
	if err := r.Orders.handOver(link); err != nil {
		return err
	}
	return r.Presence.handOver(link)
}

// Fields of a KindRouter record that release 0.2.0 skips.
const (
	fieldGroupLog = iota + 6
	fieldRoster
	fieldRetained
)

func (o *Orders) handOver(link *handover.Link) error {
	o.mu.RLock()
	defer o.mu.RUnlock()
	for user, orders := range o.users {
		for _, order := range orders {
			var e handover.Enc
			e.Text(1, user)
			e.Text(2, order.group)
			if order.in {
				e.Uint(3, 1)
			}
			e.Int(4, order.until.UnixMilli())
			if err := link.Put(handover.KindOrders, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// handOver tells of whom groups know that they are there: their connections are
// counted again by the successor.
func (p *Presence) handOver(link *handover.Link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for group, there := range p.groups {
		for user, g := range there {
			if !g.told {
				continue
			}
			var e handover.Enc
			e.Text(1, group)
			e.Text(2, user)
			e.Text(4, g.toldInfo)
			if g.conns == 0 {
				e.Int(3, g.left.UnixMilli())
			}
			if err := link.Put(handover.KindGuest, e); err != nil {
				return err
			}
		}
	}
	return nil
}
