package fleet

import (
	"context"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// A node that stops offers the users whom it holds to the others, some at a time. Who is
// offered one holds him from then on, and asks for his messages as if he had come.
const (
	kindOffer byte = 'f' // fields: as of a question
	kindTaken byte = 't' // all of the last offer
)

// Takes tells whether there is a node that would take users.
func (f *Fleet) Takes() bool {
	r := &f.recalls
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.able&f.all.Load() != 0
}

// HandOn gives users to the other nodes in turn, until ctx is done or none answers. lost
// is how many it could not give away.
func (f *Fleet) HandOn(ctx context.Context, users func(func(router.Recall) bool)) (given, lost int) {
	r := &f.recalls
	r.mu.Lock()
	able := r.able & f.all.Load()
	r.mu.Unlock()
	turn := able
	e, n := handover.Enc{kindOffer}, 0
	give := func() {
		for n > 0 && able != 0 && ctx.Err() == nil {
			if turn &= able; turn == 0 {
				turn = able
			}
			to := turn & -turn
			turn &^= to
			if f.offer(ctx, f.peers[bits.TrailingZeros64(to)].Load(), e) {
				given, n = given+n, 0
			} else {
				able &^= to
			}
		}
		lost += n
		e, n = e[:1], 0
	}
	for q := range users {
		appendRecall(&e, &q)
		if n++; n == recallsMost {
			give()
		}
	}
	give()
	return given, lost
}

// offer returns when a peer has taken users; false if it does not.
func (f *Fleet) offer(ctx context.Context, p *peer, record []byte) bool {
	if p.link.Put(record) != nil {
		return false
	}
	limit := time.NewTimer(2 * f.knobs.Silence.Get())
	defer limit.Stop()
	for {
		select {
		case from := <-f.recalls.taken:
			if from == p.bit {
				return true
			}
		case <-limit.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// offered takes users whom a peer holds.
func (p *peer) offered(body []byte) {
	_, _, all := readRecalls(body)
	var left atomic.Int32
	left.Store(int32(len(all)) + 1)
	done := func() {
		if left.Add(-1) == 0 {
			_ = p.link.Reply([]byte{kindTaken})
		}
	}
	r := p.f.recalls.rings
	adopt := func(q *router.Recall, m *router.Moved) {
		if m != nil {
			r.Adopt(q, m)
		}
		done()
	}
	for _, q := range all {
		q.Given = true
		if r == nil || r.Hold(&q) != nil || !p.f.Recall(q, adopt) {
			done()
		}
	}
	done()
}
