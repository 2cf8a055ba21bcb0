// Package delivery puts the messages that reach a loop into the queues of their receivers.
//
// A broadcast is posted as one item to each event loop. The loop fans the broadcast out to its connections in batches
// (broadcast.slice), and does other work between the batches. A message to a single user can therefore overtake a
// broadcast, unless its publisher waits for the broadcast's result.
//
// If more messages arrive for a group during a fan-out, they wait until that fan-out has finished, and are then
// fanned out together. In a busy group, each member therefore receives several messages in a single write.
package delivery

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
)

// Delivery passes the items of the loop queue to their receivers.
type Delivery struct {
	conns     *conn.Records
	node      *conn.Core
	receipts  *receipt.Table
	loop      *reactor.Loop
	queues    *queue.Set
	out       *output.Writer
	groups    *router.Members
	positions *position.Tracker
	rooms     *rooms.Set
	history   *instrument.History

	fanOuts  []fanOut
	underWay map[uint32]bool // see Step; by group, where 0 is everybody
	paid     int64           // ns clock until which the budget of broadcasts is spent
	pace     int64           // broadcast.rate_max that paid was reckoned with
	settle   settling
	hadLoss  bool // in this turn of the loop
}

// New returns the delivery of a loop.
func New(r *conn.Records, receipts *receipt.Table, out *output.Writer, groups *router.Members, positions *position.Tracker, features *rooms.Set, record *instrument.History) *Delivery {
	return &Delivery{
		conns: r, node: r.Node(), receipts: receipts, loop: r.Loop, queues: r.Queues,
		out: out, groups: groups, positions: positions, rooms: features, history: record,
		underWay: map[uint32]bool{},
	}
}

// settling sums up what became of consecutive items of one receipt.
type settling struct {
	id     uint32
	reason push.DropReason
	n      uint32
}

// Item delivers a message to one connection, or starts a fan-out.
func (d *Delivery) Item(it *reactor.Item) {
	switch it.Kind {
	case reactor.KindSend:
	case reactor.KindStored:
		d.positions.Stored().Arrived(it)
		return
	default:
		d.startFanOut(it)
		return
	}
	if it.Msg == 0 { // the marker of a message that was lost between nodes
		d.beginLoss()
		d.positions.LostOnce(it.H)
		return
	}
	c := d.conns.At(it.H)
	if c == nil || !c.Receiving() {
		defer d.queues.Bin().Release(it.Msg)
		if it.Pos != 0 && d.node.Router.Keeps() {
			d.history.Buffered(it.H, it.Msg)
			d.settled(it.Receipt, receipt.Kept) // in the user's log
			return
		}
		d.history.Dropped(it.H, it.Msg, push.DropGone)
		d.conns.Totals.Dropped[push.DropGone]++
		d.settled(it.Receipt, push.DropGone)
		return
	}
	d.settled(it.Receipt, d.positions.ToUser(it.H.Slot(), c, it.Msg, position.Place{Index: it.Pos, Skew: it.Skew}))
}

// beginLoss lets the losses of one turn share a gap, because all its items were queued before the turn began.
// A gap from an earlier turn does not cover them: the client may have reloaded its state since.
func (d *Delivery) beginLoss() {
	if !d.hadLoss {
		d.hadLoss = true
		d.positions.ResetLost()
	}
}

// settled notes what became of an item.
func (d *Delivery) settled(id uint32, r push.DropReason) {
	if id == 0 {
		return
	}
	if r == output.LeftOut {
		d.receipts.Finish(id, 1)
		return
	}
	if s := &d.settle; s.id != id || s.reason != r {
		d.FlushSettled()
		s.id = id
		s.reason = r
	}
	d.settle.n++
}

// FlushSettled reports the summed outcomes to their receipt.
func (d *Delivery) FlushSettled() {
	if d.settle.n > 0 {
		d.receipts.Settle(d.settle.id, d.settle.reason, d.settle.n)
	}
	d.settle = settling{}
}
