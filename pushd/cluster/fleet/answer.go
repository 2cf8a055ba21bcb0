package fleet

import (
	"encoding/binary"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// asked is a question of another node that this one can answer.
type asked struct {
	from *peer
	n    uint64
	left uint64 // peers whose marks have not come
	all  []router.Recall
	at   time.Time
}

type marked struct{ from, n uint64 }

// greet tells a peer that this node answers questions.
func (p *peer) greet() {
	r := &p.f.recalls
	r.mu.Lock()
	r.able &^= p.bit
	r.mu.Unlock()
	if r.rings != nil {
		_ = p.link.Reply([]byte{kindSaid, 0})
	}
}

// recalled takes a question.
func (p *peer) recalled(body []byte) {
	f, r := p.f, &p.f.recalls
	a := &asked{from: p, at: time.Now()}
	var bare bool
	a.n, bare, a.all = readRecalls(body)
	for i := range a.all {
		f.hurry(&a.all[i])
	}
	if bare {
		_ = p.link.Reply(binary.AppendUvarint([]byte{kindSaid}, a.n))
		return
	}
	others := f.all.Load() &^ p.bit
	mark := append(binary.AppendUvarint([]byte{kindMark}, a.n), p.Name...)
	f.each(others, func(o *peer) { _ = o.link.Reply(mark) })
	some := false
	for i := range a.all {
		some = some || r.rings != nil && r.rings.Has(&a.all[i])
	}
	if !some {
		a.all = nil
	}
	key := marked{p.bit, a.n}
	r.mu.Lock()
	a.left = others &^ f.where(link.Silent) &^ r.early[key]
	for k := range r.early {
		if k.from == p.bit && k.n <= a.n {
			delete(r.early, k)
		}
	}
	for k, old := range r.asked { // whose marks do not come
		if time.Since(old.at) > f.knobs.Silence.Get() {
			delete(r.asked, k)
		}
	}
	r.newest[p.bit] = a.n
	if some {
		r.asked[key] = a
	}
	r.mu.Unlock()
	if !some {
		_ = p.link.Reply(binary.AppendUvarint([]byte{kindSaid}, a.n))
		return
	}
	f.mark(key, 0)
}

// mark notes that all has come from a peer that it sent before it knew who is where.
func (f *Fleet) mark(key marked, bits uint64) {
	r := &f.recalls
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.asked[key]
	if a == nil {
		if key.n > r.newest[key.from] {
			r.early[key] |= bits
		}
		return
	}
	if a.left &^= bits; a.left == 0 {
		delete(r.asked, key)
		r.answers = append(r.answers, a)
		signal(r.ready)
	}
}

// answer writes down what was asked for, until stop is closed: as fast as the links take it.
func (f *Fleet) answer(stop <-chan struct{}) {
	r := &f.recalls
	for {
		select {
		case <-stop:
			return
		case <-r.ready:
		}
		r.mu.Lock()
		all := r.answers
		r.answers = nil
		r.mu.Unlock()
		for _, a := range all {
			for i := range a.all {
				r.rings.Write(&a.all[i], func(k handover.Kind, record handover.Enc) bool {
					e := handover.Enc{kindWritten}
					e.Uint(fieldNumber, a.n)
					e.Uint(fieldIndex, uint64(i))
					e.Uint(fieldKind, uint64(k))
					e.Bytes(fieldRecord, record)
					return a.from.put(e, stop)
				})
			}
			f.settle()
			a.from.put(binary.AppendUvarint([]byte{kindSaid}, a.n), stop)
		}
	}
}

// put waits until the link has room; false if the peer is gone.
func (p *peer) put(record []byte, stop <-chan struct{}) bool {
	for {
		if err := p.link.Put(record); err != link.ErrFull {
			return err == nil
		}
		select {
		case <-stop:
			return false
		case <-time.After(time.Millisecond):
		}
	}
}
