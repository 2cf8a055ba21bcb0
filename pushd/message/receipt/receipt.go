// Package receipt is pushd's table of pending receipts: a publisher opens one,
// the loops settle what became of each connection it was sent to, the
// publisher reads the counts or waits for the last of them. It knows nothing of
// messages, users or sockets.
package receipt

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// OpenMax is how many receipts a node lets be open at once.
const OpenMax = 4096

// The counters of a receipt beside the drop reasons.
const (
	Absent   = push.DropReasonCount + iota // the user has no connection
	Kept                                   // likewise, but a replay buffer holds the message
	Stored                                 // the store has the message
	outcomes = push.DropReasonCount + iota
)

// CounterOf returns the counter for a message's outcome, which is push.DropNone if the message was routed. Of
// several bits the worst counts: a user who was reached may have more connections on an unreachable node.
func CounterOf(o message.Outcome) push.DropReason {
	switch {
	case o&message.Unreachable != 0:
		return push.DropUnreachable
	case o&message.StoreFailed != 0:
		return push.DropStore
	case o&message.Duplicate != 0:
		return push.DropDuplicate
	case o&message.Routed != 0:
		return push.DropNone
	case o&message.Stored != 0:
		return Stored
	case o&message.Kept != 0:
		return Kept
	}
	return Absent
}

// Table holds the open receipts of a node. All methods may be called from any
// goroutine.
type Table struct {
	max  int
	mu   sync.RWMutex
	last uint32 // id
	open map[uint32]*Receipt
}

// Receipt counts what becomes of the items of one publish. The loops reach it by
// its id.
type Receipt struct {
	t    *Table
	id   uint32
	zero chan struct{} // a token when nothing is pending any more

	mu      sync.Mutex
	pending uint64
	writing uint64 // see Counts.Writing
	counts  [outcomes]uint64
	seq     uint64
	inStore uint64
	then    func()        // see Then
	budget  *atomic.Int64 // see Charge
	charged int64
}

// Counts is a receipt at one moment.
type Counts struct {
	Pending   uint64 // items that no loop has settled; once 0 the others are final
	Writing   uint64 // of those, the writes to the store
	Delivered uint64
	Absent    uint64 // Kept ones included
	Kept      uint64
	Stored    uint64
	InStore   uint64                       // Stored, and the writes of messages that the store had already
	Seq       uint64                       // position in the inbox of the message stored last
	Dropped   [push.DropReasonCount]uint64 // by reason; [push.DropNone] stays 0
}

// NotStored returns the number of stored messages that the store has refused, or has not confirmed yet.
func (c *Counts) NotStored() uint64 { return c.Dropped[push.DropStore] + c.Writing }

// Add adds the counts of another receipt.
func (c *Counts) Add(other *Counts) {
	c.Pending += other.Pending
	c.Writing += other.Writing
	c.Delivered += other.Delivered
	c.Absent += other.Absent
	c.Kept += other.Kept
	c.Stored += other.Stored
	c.InStore += other.InStore
	c.Seq = max(c.Seq, other.Seq)
	for reason, n := range other.Dropped {
		c.Dropped[reason] += n
	}
}

// NewTable returns a table for at most so many open receipts.
func NewTable(open int) *Table { return &Table{max: open, open: map[uint32]*Receipt{}} }

// Open returns a new receipt with nothing pending, or nil when as many as the
// table holds are open.
func (t *Table) Open() *Receipt { return t.openBelow(t.max) }

// OpenReserved is Open for messages that a node has already accepted. It may fill the table to twice its size, so
// that new publishers cannot keep these messages from being counted.
func (t *Table) OpenReserved() *Receipt { return t.openBelow(2 * t.max) }

func (t *Table) openBelow(limit int) *Receipt {
	r := &Receipt{t: t, zero: make(chan struct{}, 1)}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.open) >= limit {
		return nil
	}
	// Not used again before all others were: what is settled late hits nothing.
	for t.last++; t.last == 0 || t.open[t.last] != nil; t.last++ {
	}
	r.id = t.last
	t.open[r.id] = r
	return r
}

// Opened returns the number of open receipts.
func (t *Table) Opened() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.open)
}

// Settle says what became of n items of receipt id: delivered when reason is
// push.DropNone. An id of 0 or of a closed receipt is ignored.
func (t *Table) Settle(id uint32, reason push.DropReason, n uint32) { t.at(id).add(reason, n, n) }

// SettleWrite is Settle for an item of ExpectWrite. seq is the message's position in the store, or 0.
func (t *Table) SettleWrite(id uint32, reason push.DropReason, seq uint64) {
	r := t.at(id)
	if r == nil {
		return
	}
	r.mu.Lock()
	r.seq = max(r.seq, seq)
	if reason == Stored || reason == push.DropDuplicate {
		r.inStore++
	}
	r.writing -= min(r.writing, 1)
	r.counts[reason]++
	r.mu.Unlock()
	r.add(reason, 0, 1)
}

// Count is Settle without the items ceasing to be pending: for the connections
// reached by one slice of a broadcast, whose one item is ended by Finish.
func (t *Table) Count(id uint32, reason push.DropReason, n uint32) { t.at(id).add(reason, n, 0) }

// Finish ends n items without counting anything.
func (t *Table) Finish(id uint32, n uint32) { t.at(id).add(push.DropNone, 0, n) }

func (t *Table) at(id uint32) *Receipt {
	if id == 0 {
		return nil
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.open[id]
}

// add counts n for a reason and takes done from what is pending.
func (r *Receipt) add(reason push.DropReason, n, done uint32) {
	if r == nil {
		return
	}
	r.mu.Lock()
	r.counts[reason] += uint64(n)
	var then func()
	if done > 0 && r.pending > 0 {
		if r.charged > 0 {
			r.refund(r.charged * int64(min(r.pending, uint64(done))) / int64(r.pending))
		}
		if r.pending -= min(r.pending, uint64(done)); r.pending == 0 {
			then, r.then = r.then, nil
			select {
			case r.zero <- struct{}{}:
			default:
			}
		}
	}
	r.mu.Unlock()
	if then != nil {
		then()
	}
}

// Charge adds an amount to a budget while items are pending. Each settled item refunds an equal share, and Close
// refunds the rest. What remains of earlier charges moves to this budget.
func (r *Receipt) Charge(budget *atomic.Int64, amount int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == 0 {
		return
	}
	if budget != r.budget {
		amount += r.charged
		r.refund(r.charged)
		r.budget = budget
	}
	r.charged += amount
	budget.Add(amount)
}

func (r *Receipt) refund(amount int64) {
	if amount > 0 {
		r.charged -= amount
		r.budget.Add(-amount)
	}
}

// Then has f called once nothing is pending: now, or by whoever settles the last item,
// which may be a loop. So f must not wait.
func (r *Receipt) Then(f func()) {
	r.mu.Lock()
	later := r.pending > 0
	if later {
		r.then = f
	}
	r.mu.Unlock()
	if !later {
		f()
	}
}

// ID is what travels with the items. It is never 0, except on a nil Receipt:
// nobody asks.
func (r *Receipt) ID() uint32 {
	if r == nil {
		return 0
	}
	return r.id
}

// Expect adds n items to be settled. It must precede handing them to a loop.
func (r *Receipt) Expect(n uint32) {
	if r != nil {
		r.mu.Lock()
		r.pending += uint64(n)
		r.mu.Unlock()
	}
}

// ExpectWrite adds a write to the store, which SettleWrite ends.
func (r *Receipt) ExpectWrite() {
	if r != nil {
		r.mu.Lock()
		r.pending++
		r.writing++
		r.mu.Unlock()
	}
}

// Settle is Table.Settle for the publisher's own share: what it could not hand
// to a loop.
func (r *Receipt) Settle(reason push.DropReason, n uint32) { r.add(reason, n, n) }

// Count adds n to a reason for something that was never expected: dropped
// before it became an item.
func (r *Receipt) Count(reason push.DropReason, n uint32) { r.add(reason, n, 0) }

// Pending returns the number of items not settled.
func (r *Receipt) Pending() uint64 { return r.Counts().Pending }

// Counts reads the counts.
func (r *Receipt) Counts() (c Counts) {
	if r == nil {
		return c
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	copy(c.Dropped[:], r.counts[:])
	c.Delivered, c.Dropped[push.DropNone] = c.Dropped[push.DropNone], 0
	c.Pending, c.Kept, c.Absent = r.pending, r.counts[Kept], r.counts[Absent]+r.counts[Kept]
	c.Stored, c.InStore, c.Seq, c.Writing = r.counts[Stored], r.inStore, r.seq, r.writing
	return c
}

// Wait returns when nothing is pending, or with ctx's error.
func (r *Receipt) Wait(ctx context.Context) error {
	for r.Pending() > 0 {
		select {
		case <-r.zero:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Close ends the receipt: items settled later are ignored. Closing twice does no
// harm.
func (r *Receipt) Close() {
	if r != nil {
		r.t.mu.Lock()
		delete(r.t.open, r.id)
		r.t.mu.Unlock()
		r.mu.Lock()
		r.refund(r.charged)
		r.mu.Unlock()
	}
}
