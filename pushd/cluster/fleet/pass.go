package fleet

import (
	"errors"

	"github.com/pushfleet/pushfleet/pushd/broker/publish"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Pass is described at publish.Fleet.
func (f *Fleet) Pass(m []publish.Passed) int {
	late := f.where(link.Late, link.Silent)
	var q questions
	defer f.put(&q)
	for i := range m {
		if !f.pass(&m[i], late, &q) {
			return i
		}
	}
	return len(m)
}

// pass gives a message to the peers that have whom it is for, and keeps it for those
// that have to be asked. Under the lock of the name, so that those who send to it one
// after the other are not overtaken.
func (f *Fleet) pass(m *publish.Passed, late uint64, q *questions) bool {
	all := f.all.Load()
	if all == 0 && f.apart.Load() {
		m.Away = true
		(&fate{receipt: m.Receipt, group: m.To.Group, found: m.Here == router.Routed, unsure: true}).tell(f.local.End)
		return true
	}
	if len(m.To.Name) == 0 {
		return f.give(m, nil, 0, all, 0, q)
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
	unknown |= all & late &^ here           // they may have given up telling who comes
	if open := s.asked[hash]; open != nil { // behind those that wait
		here, unknown = here&^open.left, unknown|here&open.left
	}
	return f.give(m, s, hash, here, unknown, q)
}

func (f *Fleet) give(m *publish.Passed, s *shard, hash, here, unknown uint64, q *questions) bool {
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
	if m.Patient {
		e.Uint(fieldPatient, 1)
	}
	record := append(e, m.Body...)
	f.each(here, func(p *peer) { p.give(record, fate) })
	if unknown != 0 {
		q.add(&m.To, hash, f.await(s, hash, waiting{unknown, fate, record}))
	}
	return true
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
			f.unanswered(s, hash, p)
		}
		s.mu.Unlock()
	}
	f.fates.lose(p.bit)
	f.recalls.silent(f, p)
}
