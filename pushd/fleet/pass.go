package fleet

import (
	"errors"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/handover"
	"github.com/pushfleet/pushfleet/pushd/link"
	"github.com/pushfleet/pushfleet/pushd/publish"
	"github.com/pushfleet/pushfleet/pushd/router"
)

// Pass is described at publish.Fleet.
func (f *Fleet) Pass(m []publish.Passed) int {
	late := f.where(link.Late, link.Silent)
	for i := range m {
		if !f.pass(&m[i], late) {
			return i
		}
	}
	return len(m)
}

// pass gives a message to the peers that have whom it is for, and keeps it for those
// that have to be asked. Under the lock of the name, so that those who send to it one
// after the other are not overtaken.
func (f *Fleet) pass(m *publish.Passed, late uint64) bool {
	all := f.all.Load()
	if all == 0 && f.apart.Load() {
		m.Away = true
		(&fate{receipt: m.Receipt, group: m.To.Group, found: m.Here == router.Routed, unsure: true}).tell(f.local.End)
		return true
	}
	if len(m.To.Name) == 0 {
		return f.give(m, nil, 0, all, 0)
	}
	hash := hashOf(m.To)
	s := f.names.shard(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.at(hash)
	here, unknown := n.here&n.known&all, all&^n.known
	if here == 0 && m.Here != router.Routed {
		unknown = all // he may have come this moment: that nobody has him is asked each time
	}
	unknown |= all & late &^ here     // they may have given up telling who comes
	if q := s.asked[hash]; q != nil { // behind those that wait
		here, unknown = here&^q.left, unknown|here&q.left
	}
	return f.give(m, s, hash, here, unknown)
}

func (f *Fleet) give(m *publish.Passed, s *shard, hash, here, unknown uint64) bool {
	if m.Away = here|unknown != 0; !m.Away {
		return true
	}
	full := unknown != 0 && f.names.waiting.Load() > f.knobs.Bytes.Get()
	f.each(here, func(p *peer) { full = full || errors.Is(p.link.Ready(), link.ErrFull) })
	if full {
		return false
	}
	fate := f.fates.open(here|unknown, m.Receipt, m.To.Group, m.Here)
	e := handover.Enc(append(make([]byte, 0, len(m.Body)+24), kindMessage))
	e.Uint(fieldFate, fate)
	e.Uint(fieldReceipt, uint64(m.Receipt))
	record := append(e, m.Body...)
	f.each(here, func(p *peer) { p.give(record, fate) })
	if unknown != 0 {
		f.ask(s, hash, &m.To, waiting{unknown, fate, record})
	}
	return true
}

// ask has a message wait for what peers say of its receiver.
func (f *Fleet) ask(s *shard, hash uint64, who *publish.Address, w waiting) {
	q := s.asked[hash]
	if q == nil {
		q = &question{}
	}
	kind := kindUser
	if who.Group {
		kind = kindGroup
	}
	f.each(w.on&^q.left, func(p *peer) {
		if p.link.Reply(append([]byte{kind}, who.Name...)) == nil {
			q.left |= p.bit
		} else {
			w.on &^= p.bit
			f.fates.decide(w.fate, p.bit, saidNothing)
		}
	})
	if w.on != 0 {
		s.asked[hash] = q
		q.waiting = append(q.waiting, w)
		f.names.waiting.Add(int64(len(w.record)))
	}
}

// heard takes a peer's answer to a question.
func (f *Fleet) heard(p *peer, hash uint64, here bool) {
	s := f.names.shard(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at(hash).known |= p.bit
	s.note(hash, p.bit, here)
	f.answered(s, hash, p, func(w *waiting) {
		if here {
			p.give(w.record, w.fate)
		} else {
			f.fates.decide(w.fate, p.bit, saidAbsent)
		}
	})
}

// hurry gives what waits for a user who moves to the peers that have not said yet whether they
// have him: it must be in his old ring before that is written down.
func (f *Fleet) hurry(q *router.Recall) {
	for hash := range hashesOf([]string{q.User}, q.Groups) {
		f.hurryName(hash)
	}
}

func (f *Fleet) hurryName(hash uint64) {
	s := f.names.shard(hash)
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.asked[hash]; q != nil {
		f.each(q.left, func(p *peer) { f.answered(s, hash, p, func(w *waiting) { p.give(w.record, w.fate) }) })
	}
}

// answered ends the waiting for a peer.
func (f *Fleet) answered(s *shard, hash uint64, p *peer, do func(*waiting)) {
	q := s.asked[hash]
	if q == nil || q.left&p.bit == 0 {
		return
	}
	q.left &^= p.bit
	q.waiting = slices.DeleteFunc(q.waiting, func(w waiting) bool {
		if w.on&p.bit != 0 {
			w.on &^= p.bit
			do(&w)
		}
		if w.on&q.left != 0 {
			return false
		}
		f.names.waiting.Add(-int64(len(w.record)))
		return true
	})
	if q.left == 0 {
		delete(s.asked, hash)
	}
}

// forget makes a peer one that has to be asked for each name.
func (f *Fleet) forget(p *peer) {
	for i := range f.names.shards {
		s := &f.names.shards[i]
		s.mu.Lock()
		s.forget(p.bit)
		s.mu.Unlock()
	}
}

// broken ends all that a peer has not answered, and forgets what it has said.
func (f *Fleet) broken(p *peer) {
	f.forget(p)
	for i := range f.names.shards {
		s := &f.names.shards[i]
		s.mu.Lock()
		for hash := range s.asked {
			f.answered(s, hash, p, func(w *waiting) { f.fates.decide(w.fate, p.bit, saidNothing) })
		}
		s.mu.Unlock()
	}
	f.fates.lose(p.bit)
	f.recalls.silent(f, p)
}
