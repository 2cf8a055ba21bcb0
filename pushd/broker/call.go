package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/message"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// Options are the settings of one Publish or Start.
type Options struct {
	Caller
	Wait time.Duration // how long to wait for outcomes; later outcomes are pending, but the store is always awaited
	Here bool          // deliver only to this node's connections
	// MayRefuse allows ErrBusy under overload. It is for callers that pass the error on to a back end.
	MayRefuse bool
	Upload    time.Duration // that the request took to arrive, which is part of the messages' age
}

// Publish sends messages as one batch, in order for each target, and returns the sum of their outcomes. The caller has
// passed each to Check and Admit, and may reuse them afterwards. A user without a connection is not an error.
// The error is ErrDraining, ErrMoved, ErrBusy, ErrNoMemory, ErrNotStored or that of ctx.
func (p *Broker) Publish(ctx context.Context, o Options, messages ...*message.Message) (receipt.Counts, error) {
	c, err := p.start(ctx, o, false, messages)
	if err != nil {
		return receipt.Counts{}, err
	}
	return c.Finish(ctx, messages...)
}

// Call is a publish whose messages were routed, and whose outcomes have not been collected.
type Call struct {
	work
	p         *Broker
	receipt   *receipt.Receipt
	until     int64 // end of the wait for outcomes, on the node's clock; 0 if there is no wait
	weight    int
	budget    *overload.Budget // nil if the call is not charged
	dataBytes int64
	data      *atomic.Int64 // nil unless dataBytes are counted there
	corked    bool
	forwarded bool // some messages went to their owners
	noMemory  bool // every message was dropped for lack of memory
}

// Start is the first half of Publish, for a caller that has several calls ready. The loops are not woken before
// the first Finish, so a connection gets the messages of all these calls in one write. Unless Start returns an
// error, the caller must call Finish, and must not wait for anything but the broker before that. MayStart tells
// which messages it may take, and MayOvertake which calls keep their order.
func (p *Broker) Start(ctx context.Context, o Options, messages ...*message.Message) (Call, error) {
	return p.start(ctx, o, true, messages)
}

func (p *Broker) start(ctx context.Context, o Options, corked bool, messages []*message.Message) (Call, error) {
	if p.draining.Load() || p.cutOff.Load() {
		return Call{}, ErrDraining
	}
	now := p.Clock()
	c := Call{p: p, corked: corked}
	for _, m := range messages {
		c.weight += m.Weight()
		c.add(p.workOf(m))
		c.dataBytes += int64(len(m.Data))
		meterGroups(o.Meter, m)
	}
	c.cost = max(c.cost, overload.RequestBytes)
	var err error
	if o.MayRefuse && len(messages) > 0 {
		err = c.admit(ctx, p.budgetsOf(messages[0]))
	}
	if err == nil {
		err = c.open(ctx)
	}
	if err == ErrBusy {
		o.Meter.WeighRefusal(o.Token, c.weight)
	}
	if err != nil {
		c.freeData()
		c.close()
		return Call{}, err
	}
	o.Meter.Published(o.Token, c.weight)
	in := p.pool.Get().(*intake) // only now, or every waiting call would hold one
	defer p.pool.Put(in)
	in.setCaller(o.Caller)
	if o.MayRefuse {
		p.requests.Add(1)
		in.source.arrival.Messages = uint32(c.weight)
	}
	in.begin(now, c.receipt)
	in.sole, in.upload = c.weight == 1, o.Upload
	if o.Here {
		in.fleet = nil
	}
	for _, m := range messages {
		p.countAccepted(m)
		in.add(m)
	}
	c.forwarded = len(in.forwarded.messages) > 0
	in.post(corked)
	p.release()
	c.noMemory = in.tally.Dropped[push.DropMemory] > 0 && in.tally.Published == 0
	if c.stores {
		o.Wait = max(o.Wait, p.storeWait())
	}
	if o.Wait > 0 {
		c.until = p.Clock() + int64(o.Wait)
	}
	return c, nil
}

// open takes a slot of publish.concurrency and a receipt, unless it returns an error.
func (c *Call) open(ctx context.Context) error {
	p := c.p
	switch {
	case !p.acquireUnless(ctx.Done()):
		return ctx.Err()
	case p.moved.Load():
		p.release()
		return ErrMoved
	case p.draining.Load(): // the node's last Hold may be over, and its links about to close
		p.release()
		return ErrDraining
	}
	if c.receipt = p.Receipts.Open(); c.receipt == nil {
		p.release()
		return ErrBusy
	}
	return nil
}

// Finish waits for the outcomes of the call and returns their sum. The messages are those given to Start, unchanged.
// The error is ErrNoMemory, or ErrNotStored unless the store has confirmed every stored message. The counts are valid
// in both cases.
func (c *Call) Finish(ctx context.Context, messages ...*message.Message) (receipt.Counts, error) {
	p := c.p
	defer func() {
		if c.leavesWork() {
			go c.closeWhenSettled() // ends within settleMax
		} else {
			c.close()
		}
	}()
	if c.corked && c.receipt.Pending() > 0 {
		for loop := range p.Loops.Count() {
			p.Loops.Flush(loop)
		}
	}
	counts := c.receipt.Counts()
	if c.until != 0 && counts.Pending > 0 {
		ctx, cancel := context.WithTimeout(ctx, time.Duration(c.until-p.Clock()))
		_ = c.receipt.Wait(ctx) // the counts show what is still pending
		cancel()
		counts = c.receipt.Counts()
	}
	c.freeData()
	if c.forwarded {
		in := p.pool.Get().(*intake)
		in.receipt, in.sole = c.receipt, c.weight == 1
		for _, m := range messages {
			in.recordAnswer(m, uint64(c.weight), &counts, c.until != 0)
		}
		p.pool.Put(in)
	}
	switch {
	case c.noMemory:
		return counts, ErrNoMemory
	case counts.NotStored() > 0:
		return counts, ErrNotStored
	}
	return counts, nil
}

func meterGroups(meter *traffic.Meter, m *message.Message) {
	meter.Group(m.Group.Val)
	for i := range m.Groups {
		meter.Group(m.Groups[i].Val)
	}
}

// Requests counts the publish requests of back ends, without streams.
func (p *Broker) Requests() uint64 { return p.requests.Load() }
