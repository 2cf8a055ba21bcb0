package broker

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
)

const (
	backlogWait = time.Second // a longer wait is a sign of overload
	backlogMin  = 256         // calls that may always wait

	// settleMax only guards against an outcome that never comes. The store and the links have their own timeouts.
	settleMax = time.Minute

	routingCost = 256  // see costOf
	bulkMax     = 3072 // places; less than the default of inbox.writes_max

	// A call is large from placeBytes of data.
	placeBytes = overload.PlaceBytes
	// The large calls of an application may hold a quarter of memory.message_bytes_max, but at least largeMin.
	largeMin = 16 << 20
)

// backlogs are those of one application, so that a busy application does not cause refusals for a quiet one.
// The wait for other nodes and for clients has no queue, because one failed receiver would refuse all publishers.
type backlogs struct {
	window *overload.Window
	bulk   *overload.Window // replaces window for stored messages whose publisher does not await each in turn
	slot   overload.Queue   // the calls that wait for the window or for a slot of publish.concurrency
	store  overload.Queue   // the calls whose messages are not stored yet
	large  atomic.Int64     // bytes of the large calls in progress
}

func newBacklogs(cpu *overload.CPU) backlogs {
	return backlogs{
		window: overload.NewWindow(cpu, receipt.OpenMax*3/4), // leaves receipts for other applications
		bulk:   overload.NewStrictWindow(cpu, bulkMax),
		slot:   overload.Queue{Patience: backlogWait, Crowd: backlogMin},
		store:  overload.Queue{Patience: backlogWait, Crowd: backlogMin},
	}
}

func (q *backlogs) windowFor(bulk bool) *overload.Window {
	if bulk {
		return q.bulk
	}
	return q.window
}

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

// openUnlessBusy is open for a call that may be refused under overload. awaitsStore says that Finish will wait
// for the store.
func (c *Call) openUnlessBusy(ctx context.Context, q *backlogs, stores, awaitsStore bool, now int64) error {
	if !c.reserveMemory(q) { // without a delay, during which the request would keep its memory
		return ErrBusy
	}
	err := ErrBusy
	if !q.slot.Refuses(now) && !(stores && q.store.Refuses(now)) {
		if awaitsStore { // before the slot, or the calls that wait for it would exceed the store's limit together
			c.storing = q.store.Join(now)
		}
		if err = c.awaitTurn(ctx, q, q.windowFor(stores && (c.places() > 1 || !awaitsStore)), now); err == nil {
			return nil
		}
		c.storing.Cancel()
		c.window.Leave(c.places())
	}
	if err == ErrBusy {
		queue := &q.slot
		if awaitsStore {
			queue = &q.store
		}
		time.Sleep(c.p.pacer.Delay(c.p.Clock(), queue.Rate(), c.bytes))
	}
	c.freeMemory()
	return err
}

// costOf estimates the work for a message, in bytes of a window. Each stored copy takes at least one place.
func (p *Broker) costOf(m *message.Message) int64 {
	fixed := routingCost
	if p.stores(m) {
		fixed = placeBytes
	}
	return int64(m.Weight()) * int64(len(m.Data)+fixed)
}

func (c *Call) places() int64 { return max(1, c.cost/placeBytes) }

// IsHeavy reports whether a message is too much work for Start, which does not wait for a window.
func (p *Broker) IsHeavy(m *message.Message) bool { return p.costOf(m) >= 2*placeBytes }

// leavesWork reports whether a call ends while the store or the links still have much work for it. If it gave up its
// places then, a window would keep admitting calls while the backlog grows.
func (c *Call) leavesWork() bool {
	unawaited := c.stores && c.until == 0
	heavy := c.forwarded && c.places() > 1 && c.p.MayOverlap() // a failed node must not use up the receipts
	return c.window != nil && (unawaited || heavy) && c.receipt.Pending() > 0
}

// closeWhenSettled keeps the places of a call until all its messages have an outcome.
func (c Call) closeWhenSettled() {
	ctx, cancel := context.WithTimeout(context.Background(), settleMax)
	defer cancel()
	_ = c.receipt.Wait(ctx) // no publisher gets the outcomes
	c.close()
}

func (c *Call) close() {
	c.window.Leave(c.places())
	c.receipt.Close()
}

// enter takes the call's places in a window. The error is ErrBusy or that of ctx.
func (c *Call) enter(ctx context.Context, w *overload.Window) error {
	if c.places() == 1 {
		return w.Enter(ctx, 1)
	}
	if !w.EnterHeavy(ctx, c.places()) {
		return cmp.Or(ctx.Err(), ErrBusy)
	}
	return nil
}

// reserveMemory returns false if the application's large calls already hold all their memory.
func (c *Call) reserveMemory(q *backlogs) bool {
	if c.bytes < placeBytes {
		return true
	}
	if q.large.Load() >= max(c.p.Messages.Max()/4, largeMin) {
		return false
	}
	c.reserved = &q.large
	c.reserved.Add(c.bytes)
	return true
}

func (c *Call) freeMemory() {
	if c.reserved != nil {
		c.reserved.Add(-c.bytes)
	}
}

// awaitTurn passes the window and opens the call. It returns ErrBusy if that took too long.
func (c *Call) awaitTurn(ctx context.Context, q *backlogs, window *overload.Window, now int64) error {
	entry := q.slot.Join(now)
	if !c.corked { // the caller of Start would wait for its own calls; MayOverlap limits them
		if err := c.enter(ctx, window); err != nil {
			entry.Cancel()
			return err
		}
		c.window = window
	}
	if err := c.open(ctx); err != nil {
		entry.Cancel()
		return err
	}
	if !entry.Begin(c.p.Clock) {
		c.receipt.Close()
		c.p.release()
		return ErrBusy
	}
	return nil
}
