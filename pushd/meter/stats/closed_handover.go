package stats

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// closedTotals is the first KindClosed record.
//
//handover:record
type closedTotals struct {
	counts []byte `handover:"1"` // by reason; see Counts
}

// closedRecord is any further KindClosed record. Number 1 belongs to closedTotals.
//
//handover:record
type closedRecord struct {
	handle      push.Handle   `handover:"2"`
	at          time.Time     `handover:"3,ns"`
	peer        string        `handover:"4,omitempty"`
	user        string        `handover:"5"`
	detail      string        `handover:"6"`
	proto       string        `handover:"7"`
	reason      string        `handover:"8"`
	age         time.Duration `handover:"9"`
	counts      closedCounts  `handover:"10"`
	rates       []float32     `handover:"11"` // In10, Out10, Peak100
	app         string        `handover:"12"`
	protocol    string        `handover:"13"`
	network     string        `handover:"14"`
	client      string        `handover:"15"`
	socketID    string        `handover:"16"`
	refused     bool          `handover:"18"`
	claimedUser string        `handover:"19,if=refused"`
	groups      []string      `handover:"17"`
}

//handover:list
type closedCounts struct {
	delivered, received             uint64
	drops, queued, queuedBytes, rtt uint32
}

// HandOver tells a successor of the connections that are remembered, the oldest
// first, and how many ended for each reason.
func (c *Closed) HandOver(link *handover.Link) error {
	totals := c.Totals()
	counts := Counts(func(f func(string, *uint64)) { eachReason(&totals, f) })
	e := handover.Encode(&closedTotals{counts: counts})
	if err := link.Put(handover.KindClosed, e); err != nil {
		return err
	}
	conns := c.pick(pushdapi.Selection{}, push.CloseNone, 0)
	for i := len(conns) - 1; i >= 0; i-- {
		e = e[:0]
		saved := conns[i].record()
		saved.Append(&e)
		if err := link.Put(handover.KindClosed, e); err != nil {
			return err
		}
	}
	return nil
}

func eachReason(totals *[push.CloseReasonCount]uint64, f func(string, *uint64)) {
	for i := range totals {
		f(push.CloseReason(i).String(), &totals[i])
	}
}

func (c *ClosedConn) record() closedRecord {
	saved := closedRecord{
		handle:      c.Handle,
		at:          c.At,
		user:        c.User,
		detail:      c.Detail,
		proto:       c.Proto.String(),
		reason:      c.Reason.String(),
		age:         c.Age,
		counts:      closedCounts{c.Delivered, c.Received, c.Drops, c.Queued, c.QueuedB, c.RTT},
		rates:       []float32{c.In10, c.Out10, c.Peak100},
		app:         c.Labels.App,
		protocol:    c.Labels.Protocol,
		network:     c.Labels.Network,
		client:      c.Labels.Client,
		socketID:    c.Labels.SocketID,
		refused:     c.Refused,
		claimedUser: c.ClaimedUser,
		groups:      c.Groups,
	}
	if c.Peer.IsValid() {
		saved.peer = c.Peer.String()
	}
	return saved
}

func (r *closedRecord) conn() (c ClosedConn) {
	c.Handle = r.handle
	c.At = r.at
	c.Peer, _ = netip.ParseAddrPort(r.peer)
	c.User = r.user
	c.Detail = r.detail
	c.Proto, _ = push.ParseProto(r.proto)
	c.Reason, _ = push.ParseCloseReason(r.reason)
	c.Age = r.age
	c.Delivered = r.counts.delivered
	c.Received = r.counts.received
	c.Drops = r.counts.drops
	c.Queued = r.counts.queued
	c.QueuedB = r.counts.queuedBytes
	c.RTT = r.counts.rtt
	if len(r.rates) >= 3 {
		c.In10, c.Out10, c.Peak100 = r.rates[0], r.rates[1], r.rates[2]
	}
	c.Labels.App = r.app
	c.Labels.Protocol = r.protocol
	c.Labels.Network = r.network
	c.Labels.Client = r.client
	c.Labels.SocketID = r.socketID
	c.Refused = r.refused
	c.ClaimedUser = r.claimedUser
	c.Groups = r.groups
	return c
}

// TakeOver reads a record of HandOver.
func (c *Closed) TakeOver(record []byte) error {
	if len(record) == 0 { // the totals of a node that has closed no connection
		return nil
	}
	var totals closedTotals
	var saved closedRecord
	if err := cmp.Or(totals.Decode(record), saved.Decode(record)); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if totals.counts != nil {
		return ReadCounts(totals.counts, func(f func(string, *uint64)) { eachReason(&c.total, f) })
	}
	c.add(saved.conn())
	return nil
}
