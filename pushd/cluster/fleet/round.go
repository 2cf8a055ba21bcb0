package fleet

import (
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// round is a question to other nodes. Links keep their order: so who has answered knows all that
// it was told before, and all has come that it sent before it knew.
type round struct {
	left, answered uint64    // peers
	all            []*recall // whom it is about
	over           chan struct{}
}

// round asks peers for the rings of users, or for nothing but their answer. It returns who has
// answered within link.silence_max.
func (f *Fleet) round(to uint64, all []*recall, rings bool) (answered uint64) {
	r, q := &f.recalls, &round{left: to, all: all, over: make(chan struct{})}
	r.asking.Lock() // questions arrive in the order of their numbers
	r.mu.Lock()
	r.n++
	n := r.n
	r.open[n] = q
	r.mu.Unlock()
	e := handover.Enc{kindRecall}
	e.Uint(fieldNumber, n)
	if !rings {
		e.Uint(fieldBare, 1)
	}
	for _, one := range all {
		about := one.Recall
		if !rings {
			about.Epoch = "" // for builds that do not know fieldBare
		}
		appendRecall(&e, &about)
	}
	silent := uint64(0)
	f.each(to, func(p *peer) {
		if p.link.Reply(e) != nil {
			silent |= p.bit
		}
	})
	r.asking.Unlock()
	r.said(n, silent, false)
	limit := time.AfterFunc(f.knobs.Silence.Get(), func() { r.said(n, to, false) })
	defer limit.Stop()
	<-q.over
	return q.answered
}

// said notes that peers have no more to say to a question. The last one ends it.
func (r *recalls) said(n, bits uint64, answered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.open[n]
	if q == nil {
		return
	}
	if answered {
		q.answered |= bits
	}
	if q.left &^= bits; q.left == 0 {
		delete(r.open, n)
		close(q.over)
	}
}

// waitingMax bounds the clients that wait for rounds. Further ones are told of a gap.
const waitingMax = 1 << 18

// crew does work some at a time, on goroutines that last as long as there is any.
type crew[T any] struct {
	size, batch int
	do          func([]T)

	mu      sync.Mutex
	todo    []T
	running int
	idle    chan struct{} // closed when none is
}

// add does not wait; false if there is no room.
func (c *crew[T]) add(work T) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.todo) >= waitingMax {
		return false
	}
	if c.running == 0 {
		c.idle = make(chan struct{})
	}
	if c.todo = append(c.todo, work); c.running < c.size && len(c.todo) > c.running*c.batch {
		c.running++
		go func() { // see wait
			for some := c.take(); some != nil; some = c.take() {
				c.do(some)
			}
		}()
	}
	return true
}

func (c *crew[T]) take() (some []T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := min(len(c.todo), c.batch); n > 0 {
		some, c.todo = c.todo[:n], c.todo[n:]
		return some
	}
	c.todo = nil
	if c.running--; c.running == 0 {
		close(c.idle)
	}
	return nil
}

// wait returns when there is no work.
func (c *crew[T]) wait() {
	c.mu.Lock()
	idle := c.idle
	c.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
