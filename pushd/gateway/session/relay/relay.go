// Package relay passes the API requests that arrive on a client listener to the node's bridge, and writes the
// responses. Meanwhile the connection stays in conn.StateHandshake, and has conn.FlagRelayed.
package relay

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/bridge"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// requestCost is the share of conns.buffer_bytes_max that allows one request: both buffers, and one read of the socket.
const requestCost = 4 * bridge.BufferSize

// Requests holds the API requests of one loop.
type Requests struct {
	conns    *conn.Records
	node     *conn.Core
	bridge   *bridge.Bridge // nil if the client listeners serve no API
	out      *output.Writer
	next     func(slot uint32, c *conn.Conn, input []byte)
	bySlot   map[uint32]*request
	buf      []byte
	draining bool
}

type request struct {
	pipe      *bridge.Pipe
	running   bool  // otherwise the request waits for the end of a pause
	throttled bool  // the socket has unread input
	writable  int64 // ns clock at which the socket last had space
}

// New returns the requests of a loop. next makes a connection wait for a request that starts with input.
func New(r *conn.Records, api *bridge.Bridge, out *output.Writer, next func(slot uint32, c *conn.Conn, input []byte)) *Requests {
	return &Requests{conns: r, node: r.Node(), bridge: api, out: out, next: next, bySlot: map[uint32]*request{}, buf: make([]byte, tlsconn.RecordMax)}
}

// MayReceive reports whether the next input of a connection may be for the API.
func (q *Requests) MayReceive(c *conn.Conn) bool {
	return q.bridge != nil && (c.State() == conn.StateHandshake || c.State() == conn.StateProxy)
}

// Begin relays the request at the start of input. It returns false if the loop has too many requests.
func (q *Requests) Begin(slot uint32, c *conn.Conn, input []byte) bool {
	share := q.node.Knobs.BuffersMax.Get() / int64(max(1, q.conns.Loop.Loops))
	if int64(len(q.bySlot))*requestCost >= share {
		return false
	}
	r := q.add(slot, c, input)
	r.running = q.bridge.Enter()
	if r.running {
		go q.bridge.Serve(r.pipe) // ended by the server's timeouts, or by Release
	}
	return true
}

func (q *Requests) add(slot uint32, c *conn.Conn, input []byte) *request {
	r := &request{writable: q.conns.Loop.Now()}
	wake := func() { q.wake(slot, r) }
	r.pipe = bridge.NewPipe(q.conns.PeerOf(c), func() { q.conns.Loop.Call(wake) })
	r.pipe.Feed(input)
	q.bySlot[slot] = r
	c.Set(conn.FlagRelayed)
	q.conns.SetBackEnd(c, true)
	return r
}

// wake continues a connection after the server has used its pipe.
func (q *Requests) wake(slot uint32, r *request) {
	if q.bySlot[slot] != r {
		return
	}
	q.conns.MarkDirty(slot)
	if r.throttled && !r.pipe.Full() {
		r.throttled = false
		q.rewatch(slot)
	}
}

func (q *Requests) rewatch(slot uint32) {
	err := q.conns.Rewatch(slot)
	if err != nil {
		q.out.End(slot, output.Abort, push.CloseError, err.Error())
	}
}

// Feed passes on further input of a relayed connection.
func (q *Requests) Feed(slot uint32, input []byte) { q.bySlot[slot].pipe.Feed(input) }

// Throttle reports whether the loop must stop reading a relayed connection. The socket is then reported again later.
func (q *Requests) Throttle(slot uint32) bool {
	r := q.bySlot[slot]
	r.throttled = r.pipe.Full()
	return r.throttled
}

// Write continues the response of a relayed connection whose socket has taken all earlier output.
func (q *Requests) Write(slot uint32, c *conn.Conn) {
	r := q.bySlot[slot]
	r.writable = q.conns.Loop.Now()
	n, state := r.pipe.Output(q.buf[:min(int64(len(q.buf)), q.node.Knobs.ControlMax.Get())])
	switch {
	case n > 0:
		q.out.Control(slot, c, q.buf[:n])
		q.conns.MarkDirty(slot)
	case state == bridge.Running:
	case state == bridge.Closed || q.draining:
		q.Release(slot)
		q.out.End(slot, output.Answered, push.CloseClient, "API request")
		q.rewatch(slot)
	default:
		q.restart(slot, c)
	}
}

// restart passes the unread input of a connection to the handshake.
func (q *Requests) restart(slot uint32, c *conn.Conn) {
	input := q.bySlot[slot].pipe.Unread()
	q.Release(slot)
	q.next(slot, c, input)
}

// Release forgets the request of a connection, if it has one.
func (q *Requests) Release(slot uint32) {
	r := q.bySlot[slot]
	if r == nil {
		return
	}
	delete(q.bySlot, slot)
	q.conns.Conn(slot).Clear(conn.FlagRelayed)
	r.pipe.Disconnect()
	if r.running {
		q.bridge.Leave()
	}
}

// Tick starts the waiting requests, ends streams before an upgrade or a stop, and closes clients that do not read.
func (q *Requests) Tick() {
	for slot, r := range q.bySlot {
		c := q.conns.Conn(slot)
		switch {
		case c.State() != conn.StateHandshake || c.Is(conn.FlagDead):
		case !r.running:
			if !q.bridge.Paused() {
				q.restart(slot, c)
			}
		case c.Is(conn.FlagBlocked) && time.Duration(q.conns.Loop.Now()-r.writable) > q.node.Knobs.HandshakeTimeout.Get():
			q.out.End(slot, output.Abort, push.CloseHandshakeTimeout, "the client does not read the response to its API request")
		case q.bridge.Paused() || q.draining:
			r.pipe.InterruptStream()
		}
	}
}

// Drain closes each connection after its current request.
func (q *Requests) Drain() { q.draining = true }

// Quiesce aborts the requests that have outlasted the pause before an upgrade, because the successor cannot answer them.
func (q *Requests) Quiesce() {
	for slot, r := range q.bySlot {
		if r.running {
			q.out.End(slot, output.Abort, push.CloseDrain, "the API request did not finish before the upgrade")
		}
	}
}

// HandOver describes a waiting request for the successor of an upgrade.
func (q *Requests) HandOver(slot uint32, d *handover.Conn) {
	if r := q.bySlot[slot]; r != nil && !r.running {
		d.Request = r.pipe.Unread()
	}
}

// TakeOver restores a waiting request. Tick starts it.
func (q *Requests) TakeOver(c *conn.Conn, d *handover.Conn) {
	if len(d.Request) > 0 {
		q.add(d.Slot, c, d.Request)
	}
}
