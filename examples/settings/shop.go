package main

import (
	"context"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// slowest bounds what an order takes; any time up to it is as likely.
const slowest = 80 * time.Millisecond

// shop handles made-up orders, so that there is something to turn.
type shop struct {
	s *settings

	mu              sync.Mutex
	handled, failed rate
	waiting         int
}

func newShop(s *settings) *shop { return &shop{s: s} }

// run begins orders at the pace of the moment until ctx ends, and returns when
// all of them have. Each lives for no longer than two timeouts.
func (s *shop) run(ctx context.Context) {
	var orders sync.WaitGroup
	defer orders.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second / time.Duration(s.s.Pace.Get())):
			orders.Go(func() { s.order(ctx) })
		}
	}
}

// order handles one order; it reads the settings of now.
func (s *shop) order(ctx context.Context) {
	s.count(1, nil)
	done := s.try(ctx) || s.s.Retry.Get() && s.try(ctx)
	into := &s.handled
	if !done {
		into = &s.failed
	}
	s.count(-1, into)
}

// try tells whether the order was handled in time.
func (s *shop) try(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, s.s.Timeout.Get())
	defer cancel()
	select {
	case <-time.After(rand.N(slowest)):
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *shop) count(waiting int, into *rate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting += waiting
	if into != nil {
		*into = rate{into.now() + 1/window.Seconds(), time.Now()}
	}
}

// rate is events a second, of which older ones count less.
type rate struct {
	was float64
	at  time.Time
}

const window = 10 * time.Second

func (r rate) now() float64 { return r.was * math.Exp(-float64(time.Since(r.at))/float64(window)) }

// figures are rates, and what is under way.
func (s *shop) figures() map[string]float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return map[string]float64{"handled.10s": s.handled.now(), "failed.10s": s.failed.now(), "waiting": float64(s.waiting)}
}
