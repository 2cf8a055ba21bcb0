package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/timing/backoff"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Inbox is the node's message store, which may be unavailable. Only its methods with a context may wait.
type Inbox interface {
	store.Writer
	Keeps() bool             // the fleet has a store
	Patience() time.Duration // the timeout of a write
	// Follows are the groups that a connected user follows.
	Follows(user string) []string
	Spread(ctx context.Context, user string) bool
	Prepare(users, groups []string, ready func()) (waits bool)
	Look(context.Context, store.Ask) (*store.Batch, error)
	Survey(ctx context.Context, after string, n int) (*pushdapi.Inboxes, error)
}

// storeSlack is how much longer than its timeout the store may take to report a failure.
const storeSlack = 500 * time.Millisecond

// stores reports whether a message goes to the store, from where its receivers get it.
func stores(s *message.Message) bool { return s.Class == push.ClassStored }

// storeWait returns the time within which the store reports the outcome of a write.
func (p *Broker) storeWait() time.Duration { return p.Inbox.Patience() + storeSlack }

// store writes a message for a user, or for its group if user is nil. Like post, it waits while too many writes
// are pending.
func (b *batch) store(s *message.Message, user *message.Text) {
	if b.mirrors() {
		b.mirror(s, user)
	}
	n := s.TailLen(user)
	if cap(b.scratch) < n {
		b.scratch = make([]byte, 0, 2*n)
	}
	b.scratch = s.AppendTail(b.scratch[:0], user)
	w := store.Write{Group: user == nil, To: s.Group.Val, ID: s.ID.Val, Data: b.scratch, Stamp: b.stamp(s), Ticket: b.receipt.ID()}
	if s.Chunk.IsWhole { // it is no duplicate of a placeholder with its ID
		w.ID = slices.Concat(w.ID, []byte("\x00answer"))
	}
	if user != nil {
		w.To = user.Val
		if t := b.p.trace.Load(); t != nil {
			(*t)(user.Val, s, HopToStore, message.Routed, push.DropNone)
		}
	}
	if s.TTL > 0 {
		w.Until = time.Now().Add(s.TTL).UnixMilli()
	}
	if s.AckTimeout > 0 {
		w.RemindAt = time.Now().Add(s.AckTimeout).UnixMilli()
	}
	b.receipt.ExpectWrite()
	var until time.Time
	for pause := time.Duration(0); !b.p.Inbox.Write(&w); {
		if until.IsZero() {
			until = time.Now().Add(b.p.Inbox.Patience())
		}
		// A new node may learn meanwhile that the fleet has no store.
		if !time.Now().Before(until) || b.p.draining.Load() || b.p.holdOverdue() || !b.p.HasStore() {
			b.record(s, user, history.Dropped, push.DropStore)
			b.tally.Dropped[push.DropStore]++
			b.p.Receipts.SettleWrite(w.Ticket, push.DropStore, 0)
			return
		}
		pause = backoff.Next(pause, pauseMin, pauseMax)
		b.p.rest(pause)
	}
	b.record(s, user, history.Accepted, push.DropNone)
}

// storeStep is the number of users between two calls of keepPaceWithStore.
const storeStep = 128

// keepPaceWithStore limits the pending writes of one message to the size of a budget. A long list of users would otherwise fill the
// store's queue, where its own writes and those of other applications time out. before has the counts at the start of
// the message. The limit ends when the store fails or the node must finish its publishes.
func (in *intake) keepPaceWithStore(before *receipt.Counts) {
	p := in.p
	limit := before.Pending + uint64(p.budgets[0].bulk.Size()/overload.RequestBytes)
	for !p.draining.Load() && p.paused.Load() == nil {
		if now := in.receipt.Counts(); now.Pending <= limit || now.Dropped[push.DropStore] > before.Dropped[push.DropStore] {
			return
		}
		p.rest(time.Millisecond)
	}
}

// awaitStored waits until the stored messages to a group reach this node.
func (p *Broker) awaitStored(group string) {
	ready := make(chan struct{})
	if p.Inbox != nil && p.Inbox.Prepare(nil, []string{group}, func() { close(ready) }) {
		<-ready
	}
}

// rest gives up the caller's slot for a pause.
func (p *Broker) rest(pause time.Duration) {
	p.posting.Add(1)
	p.release()
	time.Sleep(pause)
	p.slots <- struct{}{} // not acquire: a Hold waits for this batch
	p.posting.Add(-1)
}

// Stored reports the outcome of a write to its publisher.
func (p *Broker) Stored(ticket uint32, o store.WriteResult) {
	became := receipt.CounterOf(o.Outcome())
	if became < push.DropReasonCount {
		c := Counts{}
		c.Dropped[became] = 1
		p.count(&c)
	}
	p.Receipts.SettleWrite(ticket, became, o.Seq)
}

// arrival is the state of Arrived.
type arrival struct {
	sync.Mutex // Hold takes it too
	to         []push.Handle
	tail       []byte
	dropped    bool // a message was not handed over; a later one would move positions past it
}

// Arrived passes a stored message to the connections of its user or group. It waits for busy loops.
func (p *Broker) Arrived(m *store.Message) {
	a := &p.arrival
	a.Lock()
	defer a.Unlock()
	if p.moved.Load() || a.dropped {
		return
	}
	if m.Group {
		idx, on := p.Router.GroupLookup(m.To)
		loops := 0
		for loop := range p.Loops.Count() {
			if on.Has(loop) {
				loops++
			}
		}
		msg := p.arrivedMessage(m, slab.Origin{Seq: m.Seq}, loops)
		for loop := range p.Loops.Count() {
			if on.Has(loop) {
				p.hand(loop, reactor.StoredGroup(idx, msg, m.Seq).WithHole(m.AfterHole))
			}
		}
		return
	}
	if p.takeTest(m.To, m.Data, m.Seq) {
		return
	}
	a.to = p.Router.Find(m.To, a.to[:0])
	if t := p.trace.Load(); t != nil && len(a.to) > 0 {
		var s message.Message
		_ = message.ParseTail(m.Data, &s) // else it is shown without its id
		(*t)(m.To, &s, HopFromStore, message.Routed, push.DropNone)
	}
	msg := p.arrivedMessage(m, slab.Origin{Seq: m.Seq, User: store.Hash(m.To)}, len(a.to))
	for _, h := range a.to {
		p.hand(h.Loop(), reactor.Stored(h, msg, m.Seq).WithHole(m.AfterHole))
	}
}

// arrivedMessage allocates a message with n references. It returns 0 if n is 0 or there is no memory; the
// connections then read the message from the store later.
func (p *Broker) arrivedMessage(m *store.Message, o slab.Origin, n int) slab.Ref {
	if n == 0 {
		return 0
	}
	now := p.Clock()
	age := p.Transit.Arrived(transit.Way{Published: m.Stamp, Stored: true}, now)
	if p.Tap != nil && p.Tap.Active() && !p.Transit.Own(m.Stamp) {
		p.mirrorArrived(m, now)
	}
	p.arrival.tail = m.AppendTail(p.arrival.tail[:0])
	msg, ok := p.Messages.NewStored(p.arrival.tail, now, slab.AgeOf(age), o)
	if !ok {
		return 0
	}
	p.Messages.Retain(msg, int32(n-1))
	return msg
}

// mirrorArrived gives the tap a stored message that another node has accepted.
func (p *Broker) mirrorArrived(m *store.Message, now int64) {
	var s message.Message
	if message.ParseTail(m.Data, &s) != nil {
		return
	}
	out := teewire.Message{At: now, User: m.To, ID: s.ID.Val, Class: byte(push.ClassStored), Data: s.Data}
	if m.Group {
		out.User, out.Group = nil, m.To
	}
	if m.Until != 0 {
		out.TTL = max(time.Millisecond, time.Until(time.UnixMilli(m.Until)))
	}
	p.Tap.Publish(&out)
}

// hand posts an item to a loop. It retries without limit, unless the node drains or the loop has ended.
func (p *Broker) hand(loop int, it reactor.Item) {
	one := [...]reactor.Item{it}
	for pause := time.Duration(0); p.Loops.Post(loop, one[:]) == 0; time.Sleep(pause) {
		if p.draining.Load() || p.Loops.Ended(loop) {
			p.arrival.dropped = true
			if it.Msg != 0 {
				p.Messages.Release(it.Msg)
			}
			return
		}
		pause = backoff.Next(pause, pauseMin, pauseMax)
	}
}
