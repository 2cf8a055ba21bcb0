package fleet

import (
	"encoding/binary"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/broker/publish"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// questions are those of one Pass, which go to each peer together.
type questions struct {
	text []byte
	all  []asking
	to   uint64 // any of them
}

type asking struct {
	record   []byte
	hash, to uint64
}

func (q *questions) add(who *publish.Address, hash, to uint64) {
	if to == 0 {
		return
	}
	kind, start := kindUser, len(q.text)
	if who.Group {
		kind = kindGroup
	}
	q.text = append(append(q.text, kind), who.Name...)
	q.all, q.to = append(q.all, asking{q.text[start:], hash, to}), q.to|to
}

// await has a message wait for what peers say of its receiver, and returns those that were not asked yet.
func (f *Fleet) await(s *shard, hash uint64, w waiting) (ask uint64) {
	q := s.asked[hash]
	if q == nil {
		q = &question{}
		s.asked[hash] = q
	}
	ask = w.on &^ q.left
	q.left, q.waiting = q.left|w.on, append(q.waiting, w)
	f.names.waiting.Add(int64(len(w.record)))
	return ask
}

// put sends questions. Who cannot be asked is not waited for.
func (f *Fleet) put(q *questions) {
	records := make([][]byte, 0, len(q.all))
	f.each(q.to, func(p *peer) {
		records = records[:0]
		for i := range q.all {
			if q.all[i].to&p.bit != 0 {
				records = append(records, q.all[i].record)
			}
		}
		if p.link.Reply(records...) == nil {
			return
		}
		for i := range q.all {
			s := f.names.shard(q.all[i].hash)
			s.mu.Lock()
			f.unanswered(s, q.all[i].hash, p)
			s.mu.Unlock()
		}
	})
}

// say tells whether those are here whom the peer has asked for, or sent something in vain. Nobody's
// coming is told meanwhile: it would overtake a no that is true no more.
func (p *peer) say() {
	if len(p.asked) == 0 {
		return
	}
	p.f.came.telling.RLock()
	defer p.f.came.telling.RUnlock()
	for some := range slices.Chunk(p.asked, hashesMax) {
		here, gone := hashes(kindHere), append(make([]byte, 0, 1+8*len(some)), kindGone)
		for _, who := range some {
			if p.f.local.Knows(who) {
				here = binary.LittleEndian.AppendUint64(here, hashOf(who))
			} else {
				gone = binary.LittleEndian.AppendUint64(gone, hashOf(who))
			}
		}
		_ = p.link.Reply(slices.DeleteFunc([][]byte{here, gone}, func(b []byte) bool { return len(b) == 1 })...)
	}
	clear(p.asked)
	p.asked = p.asked[:0]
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

// unanswered ends the waiting for a peer that says nothing.
func (f *Fleet) unanswered(s *shard, hash uint64, p *peer) {
	f.answered(s, hash, p, func(w *waiting) { f.fates.decide(w.fate, p.bit, saidNothing) })
}
