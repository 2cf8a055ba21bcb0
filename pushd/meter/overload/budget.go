package overload

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// The bytes of a Budget.
const (
	// RequestBytes is the least cost of a request.
	RequestBytes = 4 << 10
	// BudgetMin is the least size of a Budget.
	BudgetMin = crowd * RequestBytes
	// crowd is the number of waiting requests from which a backlog that does not shrink is an overload.
	crowd = 256
)

// The times of a Budget, besides target and hold.
const (
	lateAfter = time.Second
	waitMax   = 20 * time.Second
	// reviewEvery is the least time over which rates are measured.
	reviewEvery = lateAfter / 2
	// pollEvery lets the bytes of several requests become free, so that the next requests share their writes.
	pollEvery = 2 * time.Millisecond
)

// ErrRefused is the error of Budget.Admit under overload.
var ErrRefused = errors.New("the budget is overloaded")

// Budget limits the work in progress, which is measured in bytes. Further work waits in the order of its arrival.
//
// The budget is overloaded when requests are late, and the backlog would not clear within waitMax. It then keeps
// only the requests that it can admit within target, and refuses the others on arrival. Bursts and stalls clear, so
// they pass. Its methods may be called from any goroutine.
type Budget struct {
	// Used is the bytes in progress. Admit and Wait add to it, and their callers subtract the same amount.
	Used atomic.Int64

	size  func() int64
	binds func() bool
	began time.Time
	turn  chan struct{} // held by the caller that has waited longest

	// These count only requests.
	waiting      atomic.Int64
	waitingBytes atomic.Int64
	served       atomic.Int64 // bytes since the last review
	rate         atomic.Int64 // bytes per second, averaged over the last reviews
	until        atomic.Int64 // when the overload ends

	last review // belongs to the holder of turn

	refusals refusals
}

type review struct {
	at      time.Duration
	backlog int64 // bytes
	stuck   bool
}

// NewBudget returns a Budget with a size of at least BudgetMin. The size applies only while binds returns true.
func NewBudget(size func() int64, binds func() bool) *Budget {
	return &Budget{size: size, binds: binds, began: time.Now(), turn: make(chan struct{}, 1)}
}

// Size returns the size in bytes. The last admitted work may exceed it.
func (b *Budget) Size() int64 { return max(BudgetMin, b.size()) }

// Waiting returns the number of requests that wait in Admit.
func (b *Budget) Waiting() int64 { return b.waiting.Load() }

// HasRoom reports whether new work would be admitted at once.
func (b *Budget) HasRoom() bool { return len(b.turn) == 0 && !b.full() }

func (b *Budget) full() bool {
	used := b.Used.Load()
	return used >= BudgetMin && used >= b.size() && b.binds()
}

// Take admits a request even if there is no room.
func (b *Budget) Take(cost int64) {
	b.Used.Add(cost)
	b.served.Add(cost)
}

// Wait admits work that cannot be refused, such as the batch of a stream. The error is that of ctx.
func (b *Budget) Wait(ctx context.Context, cost int64) error {
	if b.HasRoom() {
		b.Used.Add(cost)
		return nil
	}
	return b.inTurn(ctx, func() (bool, error) {
		if b.full() {
			return false, nil
		}
		b.Used.Add(cost)
		return true, nil
	})
}

// Admit admits a request. dataBytes is the part of its cost that a refusal has too, because the node has read the
// data. The error is ErrRefused or that of ctx.
func (b *Budget) Admit(ctx context.Context, cost, dataBytes int64) error {
	if b.HasRoom() {
		b.Take(cost)
		return nil
	}
	now := b.now()
	if b.overloaded(now) && b.waitingBytes.Load() > scale(b.rate.Load(), target, time.Second) {
		b.prolong(now)
		// In a flood, there is one refusal for every two served requests, but at least one budget's worth each second.
		time.Sleep(b.refusals.delay(now, max(RequestBytes, dataBytes), max(b.rate.Load()/2, b.Size())))
		return ErrRefused
	}
	err := b.queue(ctx, cost, now)
	if err == ErrRefused {
		b.prolong(b.now())
	}
	return err
}

func (b *Budget) queue(ctx context.Context, cost int64, arrived time.Duration) error {
	b.waiting.Add(1)
	defer b.waiting.Add(-1)
	b.waitingBytes.Add(cost)
	defer b.waitingBytes.Add(-cost)
	ctx, cancel := context.WithTimeoutCause(ctx, waitMax, ErrRefused)
	defer cancel()
	return b.inTurn(ctx, func() (bool, error) {
		now := b.now()
		late := now-arrived > lateAfter
		if late && b.overloaded(now) {
			return true, ErrRefused
		}
		if b.full() {
			return false, nil
		}
		b.Take(cost)
		b.review(now, late)
		return true, nil
	})
}

// inTurn waits for the earlier callers, and then repeats try until it is done.
func (b *Budget) inTurn(ctx context.Context, try func() (done bool, err error)) error {
	select {
	case b.turn <- struct{}{}:
		defer func() { <-b.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for ctx.Err() == nil {
		done, err := try()
		if done {
			return err
		}
		time.Sleep(pollEvery)
	}
	return context.Cause(ctx)
}

// review measures the rate of service, and begins an overload. That takes two reviews, because the first one after a
// stall sees hardly any service. A few callers that each repeat a large request keep the backlog constant without
// causing an overload, so the arrivals count only in a crowd.
func (b *Budget) review(now time.Duration, late bool) {
	elapsed := now - b.last.at
	if elapsed < reviewEvery {
		return
	}
	cleared, backlog := b.served.Swap(0), b.waitingBytes.Load()
	b.rate.Store((b.rate.Load() + scale(cleared, time.Second, elapsed)) / 2)
	b.refusals.earn(now, cleared, b.Size())
	if b.waiting.Load() >= crowd {
		cleared = b.last.backlog - backlog
	}
	stuck := late && scale(cleared, waitMax, elapsed) < backlog
	if stuck && b.last.stuck {
		b.prolong(now)
	}
	b.last = review{now, backlog, stuck}
}

// prolong begins or prolongs the overload.
func (b *Budget) prolong(now time.Duration) {
	previous := b.until.Swap(int64(now + hold))
	if previous <= int64(now) {
		b.refusals.endFlood()
	}
}

func (b *Budget) now() time.Duration                { return time.Since(b.began) }
func (b *Budget) overloaded(now time.Duration) bool { return int64(now) < b.until.Load() }

// scale converts the bytes of one period to those of another.
func scale(bytes int64, to, from time.Duration) int64 {
	return int64(float64(bytes) * float64(to) / float64(from))
}
