package swarm

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Request is a connection that a manual swarm is asked to open.
type Request struct {
	Target  netip.AddrPort // zero: Options.Target
	Path    string         // of another server's protocol, which gets no query; empty: /connect
	Browser bool           // offer the subprotocol push.v1, so that a refusal arrives as a frame
	Users   []string       // at least one, unless there is a Token
	Groups  []string       // left out if there is a Token: it names them
	Token   string         // JWT
	Proto   push.Proto     // none: stream
	Poll    time.Duration  // wait of a long poll; 0: 25 s
	Query   string         // put behind the request's query, for example "resume=1"
	Last    bool           // go on behind the last position seen on a connection of this number
	Window  int            // bytes that the kernel may hold unread; 0: as it likes
	Deflate bool           // offer permessage-deflate on a WebSocket
	Held    bool           // hold it from the start, see Swarm.Hold
	TLS     *tls.Config    // nil: Options.TLS
	Untimed bool           // its latency counts as that of a slow reader
}

// requestMax bounds what Request makes of a request head, in bytes; servers
// refuse heads over 16 KiB.
const requestMax = 15 << 10

var errNotManual = errors.New("this swarm opens its connections automatically; create it with Options.Manual")

// Dial opens connection conn, which must be new or have ended. It may be called
// from any goroutine, as the other commands to connections, and returns before
// anything happened: Hooks.Open follows if the server takes it, and in any case
// Hooks.Closed or Hooks.Failed, exactly once, after which the number is free.
// It is not tried again.
func (s *Swarm) Dial(conn int, r Request) error {
	if len(r.Users) == 0 && r.Token == "" && r.Path == "" {
		return fmt.Errorf("connection %d: a request needs a user or a token", conn)
	}
	if n := len(r.appendQuery(nil)); n > requestMax {
		return fmt.Errorf("connection %d: the request has %d bytes, but servers accept at most %d; join fewer groups", conn, n, requestMax)
	}
	return s.tell(conn, true, func(w *worker, slot uint32, c *record) { w.queueDial(slot, c, &r) })
}

// Rush lifts Options.HandshakesMax for all further calls of Dial.
func (s *Swarm) Rush() { s.rush.Store(true) }

// Hang ends a connection, or an attempt under way: Hooks.Closed or Failed is
// called with HungUp. A polite client says goodbye first where its protocol
// can. On one that has ended it does nothing.
func (s *Swarm) Hang(conn int, polite bool) error {
	return s.tell(conn, true, func(w *worker, slot uint32, c *record) { w.hang(slot, c, polite) })
}

// HungUp is the reason of connections that ended because of Hang.
const HungUp = "hung up"

// Hold stops reading an open connection, so that its server is held up once
// the buffers between them are full.
func (s *Swarm) Hold(conn int) error {
	return s.pace(conn, true, func(c *record) { c.flags |= flagHeld | flagWasHeld })
}

// Grant lets so many more bytes be read from a held connection.
func (s *Swarm) Grant(conn int, bytes uint32) error {
	return s.pace(conn, false, func(c *record) {
		if c.flags&flagHeld != 0 { // else it is read anyway
			c.credit += min(bytes, math.MaxUint32-c.credit)
		}
	})
}

// Free reads a held connection as it comes again.
func (s *Swarm) Free(conn int) error {
	return s.pace(conn, true, func(c *record) { c.flags, c.credit = c.flags&^flagHeld, 0 })
}

func (s *Swarm) tell(conn int, must bool, do order) error {
	if !s.opts.Manual {
		return errNotManual
	}
	return s.post(conn, must, do)
}

// pace changes how an open connection is read.
func (s *Swarm) pace(conn int, must bool, change func(*record)) error {
	return s.tell(conn, must, func(w *worker, slot uint32, c *record) {
		if c.state != connOpen {
			return
		}
		change(c)
		if c.reading() {
			w.readOn(slot, c) // what came meanwhile brought its edge then
		}
	})
}

// readOn reads what a connection has and may be read of it.
func (w *worker) readOn(slot uint32, c *record) {
	limit := readsPerEvent * readBufferBytes
	if c.flags&flagHeld != 0 {
		limit = min(limit, int(c.credit))
	}
	w.read(slot, c, limit)
}

// queueDial lets a connection wait for its turn among the handshakes.
func (w *worker) queueDial(slot uint32, c *record, r *Request) {
	if w.requests[slot] != nil || c.state != connIdle && c.state != connEnded {
		w.gaveUp(slot, "the connection is already open")
		return
	}
	c.state = connIdle
	w.requests[slot] = r
	if c.flags&flagQueued == 0 { // or the place of a request that was hung up is free
		c.flags |= flagQueued
		w.dials.push(slot)
	}
}

// dialQueued dials what waits, as many as may be unfinished at a time. What is
// left has its turn when one of them is. Open connections are read between batches.
func (w *worker) dialQueued() {
	const batch = 256
	for n := 0; !w.dials.empty() && (w.counts.Connecting < int64(w.swarm.opts.HandshakesMax) || w.swarm.rush.Load()); n++ {
		if n == batch {
			w.poll.Wake()
			return
		}
		slot := w.dials.take()
		c := &w.conns[slot]
		c.flags &^= flagQueued
		if w.requests[slot] != nil && c.state == connIdle {
			w.dial(slot)
		}
	}
}

// hang ends a connection in whatever state it is.
func (w *worker) hang(slot uint32, c *record, polite bool) {
	switch c.state {
	case connIdle:
		if w.requests[slot] != nil { // its place in dials is void from now on
			c.state = connEnded
			w.gaveUp(slot, HungUp)
		}
	case connDialing, connAsking:
		w.lose(slot, c, HungUp)
	case connOpen:
		if polite {
			w.goodbye(slot, c)
		}
		w.lose(slot, c, HungUp)
	}
}

// gaveUp tells that a connection will not be tried again.
func (w *worker) gaveUp(slot uint32, reason string) {
	delete(w.requests, slot)
	if f := w.swarm.opts.Hooks.Failed; f != nil {
		f(w.first+int(slot), reason)
	}
}

// appendQuery appends the query of a request.
func (r *Request) appendQuery(b []byte) []byte {
	if r.Token != "" {
		b = append(append(b, "token="...), url.QueryEscape(r.Token)...)
	} else {
		for i, u := range r.Users {
			if i > 0 {
				b = append(b, '&')
			}
			b = append(append(b, "user="...), url.QueryEscape(u)...)
		}
		for _, g := range r.Groups {
			b = append(append(b, "&group="...), url.QueryEscape(g)...)
		}
	}
	if r.Proto == push.ProtoPoll {
		b = append(b, "&poll="...)
		b = strconv.AppendInt(b, max(1, int64(cmp.Or(r.Poll, pollWait).Seconds())), 10)
	}
	if r.Query != "" {
		b = append(append(b, '&'), r.Query...)
	}
	return b
}
