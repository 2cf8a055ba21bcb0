package broker

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
)

const (
	backlogWait = time.Second     // a longer wait is a sign of overload
	backlogMin  = 256             // calls that may always wait, so that a stall alone refuses nothing
	backlogHold = 5 * time.Second // how long a limit outlasts the last sign of overload
	refusalMax  = 5 * time.Second // the longest delay of a refusal
)

// backlog limits the calls that wait for one resource to as many as the resource serves in half of
// backlogWait. Without a limit, an overloaded node spends all its time on calls whose publishers have given up.
// There is no limit until a call has waited too long, so bursts pass. Times are ns of the node's clock.
type backlog struct {
	waiting atomic.Int64
	limit   atomic.Int64
	until   atomic.Int64 // when the limit ends

	mu          sync.Mutex
	nextRefusal int64
}

// backlogs are those of one application, so that a busy application does not cause refusals for a quiet one.
// The wait for other nodes and for clients has no backlog, because one failed receiver would refuse all publishers.
type backlogs struct{ slot, store backlog }

// backlogsOf returns the backlogs for the first target of a call.
func (p *Broker) backlogsOf(messages []*message.Message) *backlogs {
	if !p.Apps.Any() || len(messages) == 0 {
		return &p.backlogs[0]
	}
	m := messages[0]
	name := cmp.Or(m.User.View(), m.Group.View())
	if len(m.Users) > 0 {
		name = m.Users[0].View()
	} else if len(m.Groups) > 0 {
		name = m.Groups[0].View()
	}
	if a := p.Apps.Of(name); a != nil {
		return &p.backlogs[a.ID]
	}
	return &p.backlogs[0]
}

// enterUnlessBusy is enter for a call that may be refused under overload.
func (p *Broker) enterUnlessBusy(ctx context.Context, q *backlogs, stores bool, now int64) error {
	switch {
	case q.slot.full(now):
		return q.slot.refuse(ctx, now)
	case stores && q.store.full(now):
		return q.store.refuse(ctx, now)
	}
	w := q.slot.join(now)
	err := p.enter(ctx)
	if w.leave(p.Clock, err == nil) {
		p.release()
		return q.slot.refuse(ctx, p.Clock())
	}
	return err
}

// full reports whether a new call must be refused.
func (b *backlog) full(now int64) bool {
	return now < b.until.Load() && b.waiting.Load() >= b.limit.Load()
}

// refuse returns ErrBusy, after a delay if refusals are too frequent. The backlog must have a limit.
func (b *backlog) refuse(ctx context.Context, now int64) error {
	b.until.Store(now + int64(backlogHold))
	if delay := b.refusalDelay(now); delay > 0 {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	return ErrBusy
}

// refusalDelay allows one refusal for two served calls, after a first burst. Reading and refusing a request
// costs almost half as much as serving it, so publishers that retry at once would otherwise take all CPU time.
func (b *backlog) refusalDelay(now int64) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := max(b.nextRefusal, now-int64(backlogWait)) + int64(backlogWait)/b.limit.Load()
	b.nextRefusal = min(at, now+int64(refusalMax))
	return time.Duration(b.nextRefusal - now)
}

// waiter is a call in a backlog.
type waiter struct {
	backlog  *backlog
	position int64
	since    int64
}

func (b *backlog) join(now int64) waiter { return waiter{b, b.waiting.Add(1), now} }

// leave ends the wait, and reports whether it was a sign of overload. Only a call that was served shows how fast
// the resource is.
func (w waiter) leave(clock func() int64, served bool) (late bool) {
	b := w.backlog
	b.waiting.Add(-1)
	if !served || w.position < backlogMin {
		return false
	}
	now := clock()
	waited := max(now-w.since, 1)
	b.limit.Store(max(backlogMin, w.position*int64(backlogWait/2)/waited))
	if waited <= int64(backlogWait) {
		return false
	}
	b.until.Store(now + int64(backlogHold))
	return true
}
