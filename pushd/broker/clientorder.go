package broker

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// clientOrder tracks the messages of clients that are in flight, because a message to another group could overtake
// them. All clients share two receipts: new messages join the open one while the sealed one settles.
type clientOrder struct {
	open, sealed clientFlight
	until        int64 // end of the wait for sealed, on the node's clock
}

// clientFlight is a set of messages with one receipt.
type clientFlight struct {
	receipt *receipt.Receipt       // nil if there are no messages, or no receipt was free
	groups  map[push.Handle]string // to which each sender has published
}

func newClientOrder() *clientOrder {
	return &clientOrder{open: clientFlight{groups: map[push.Handle]string{}}, sealed: clientFlight{groups: map[push.Handle]string{}}}
}

func (f *clientFlight) end() {
	f.receipt.Close()
	f.receipt = nil
	clear(f.groups)
}

func (f *clientFlight) conflicts(sender push.Handle, group []byte) bool {
	earlier, ok := f.groups[sender]
	return ok && earlier != string(group)
}

// begin forgets the messages that have settled or timed out, and returns the receipt for the next batch.
func (o *clientOrder) begin(receipts *receipt.Table, now int64) *receipt.Receipt {
	if o.sealed.receipt.Pending() == 0 || now >= o.until {
		o.sealed.end()
	}
	if o.open.receipt.Pending() == 0 {
		o.open.end()
		o.open.receipt = receipts.Open()
	}
	return o.open.receipt
}

func (o *clientOrder) mayOvertake(sender push.Handle, group []byte) bool {
	return o.open.conflicts(sender, group) || o.sealed.conflicts(sender, group)
}

// seal starts the wait for the open messages, unless earlier ones are still awaited. settled must not block.
func (o *clientOrder) seal(until int64, settled func()) {
	switch {
	case len(o.open.groups) == 0:
		o.open.end()
	case o.open.receipt == nil:
		settled() // the outcomes are unknown, so there is nothing to wait for
	case o.sealed.receipt == nil:
		o.open, o.sealed, o.until = o.sealed, o.open, until
		o.sealed.receipt.Then(settled)
	}
}

func (o *clientOrder) close() {
	o.open.end()
	o.sealed.end()
}
