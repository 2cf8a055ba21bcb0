// Package handshake takes a connection from the accepted socket to its hello frame.
package handshake

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/heartbeat"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/proxy"
)

// Handshakes brings connections from the socket to the first message.
type Handshakes struct {
	*conn.Records
	out       *output.Writer
	members   *members.Set
	trace     *instrument.Tracing
	tee       *instrument.Tee
	heartbeat *heartbeat.Heartbeat
	mail      *mailbox.Set
	reparse   func(slot uint32, c *conn.Conn, more []byte) // input.plaintext
	oldest    conn.FIFO[conn.Entry]                        // unfinished ones, in the order in which they came
	Preparing map[push.Handle]*preparation
}

// New returns the handshakes of a loop. reparse parses a connection's buffered input again.
func New(r *conn.Records, out *output.Writer, set *members.Set, trace *instrument.Tracing, mirror *instrument.Tee, beat *heartbeat.Heartbeat, stored *mailbox.Set, reparse func(slot uint32, c *conn.Conn, more []byte)) *Handshakes {
	return &Handshakes{Records: r, out: out, members: set, trace: trace, tee: mirror, heartbeat: beat, mail: stored, reparse: reparse, Preparing: map[push.Handle]*preparation{}}
}

// Accept takes a socket that was accepted.
func (h *Handshakes) Accept(fd int, peer netip.AddrPort, from *reactor.Listener) (uint64, bool) {
	h.NowMS = reactor.MS(h.Loop.Now())
	h.Totals.Accepted++
	over := h.Shared.Open.Add(1) - h.Knobs.ConnsMax.Get()
	if over > RefusedMax || over > 0 && from.TLS { // a handshake would cost what the node does not have
		h.refuse(fd, push.CloseMaxConns)
		return 0, false
	}
	if from.TLS && !from.Proxy && h.Denied(peer.Addr()) { // not worth a handshake
		h.refuse(fd, push.CloseDenied)
		return 0, false
	}
	slot, ok := h.Slots.Take()
	if !ok {
		h.refuse(fd, push.CloseMaxConns)
		return 0, false
	}
	h.Cols.Used.Store(h.Slots.High())
	c := &h.Conns[slot]
	gen := c.Gen + 1
	if gen == 0 {
		gen = 1
	}
	*c = conn.Conn{FD: int32(fd), Gen: gen, Opened: h.NowMS, ReadAt: h.NowMS}
	h.SetPeer(slot, c, peer)
	if over > 0 {
		c.Why = push.CloseMaxConns // said once it has asked
	}
	if from.TLS {
		h.TLSConns.Start(slot, fd)
	}
	h.LastSeen[slot] = h.NowMS
	h.Totals.Open[push.ProtoNone]++
	state := conn.StateHandshake
	if from.Proxy {
		state = conn.StateProxy
		if !h.Trusted(peer.Addr()) {
			// Watched sockets only can be closed the usual way.
			c.Why = push.CloseProxy
		}
	}
	h.SetState(slot, state)
	h.AwaitRequest(slot, c)
	h.relievePressure()
	return uint64(gen)<<32 | uint64(slot), true
}

// RefusedMax is how many connections beyond conns.max are heard out, to be told that
// the node is full: an answer to a request that was not read is lost with it, and a
// proxy takes the node for broken. More are cut off.
const RefusedMax = 256

// refuse cuts off a connection before it has a record.
func (h *Handshakes) refuse(fd int, why push.CloseReason) {
	h.Shared.Open.Add(-1)
	h.Totals.Closed[why]++
	h.Loop.CloseFD(fd)
}

var nodeFull = wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "max_conns", Message: "this node is full; connect to another node"}

// full refuses a request to a node without room.
func (h *Handshakes) full(slot uint32, r *wire.Request) {
	e := nodeFull
	e.RetryAfter = h.retryAfter()
	h.Reject(slot, push.CloseMaxConns, &e, r)
}

// RetryLeast are the seconds after which the first of those who were refused come back,
// and retryMost the last: each has its own, so that they do not come together again.
const (
	RetryLeast = 5
	RetryMost  = 15
)

func (h *Handshakes) retryAfter() int { return RetryLeast + rand.IntN(RetryMost-RetryLeast+1) }

// AwaitRequest bounds the time until a request is complete.
func (h *Handshakes) AwaitRequest(slot uint32, c *conn.Conn) {
	h.Due(slot, conn.DueHandshake, h.Knobs.HandshakeTimeout.Get())
	h.oldest.Push(conn.Entry{Slot: slot, Gen: c.Gen})
}

// Inherit adds an unfinished handshake of the predecessor. Calls must come oldest first.
func (h *Handshakes) Inherit(e conn.Entry) { h.oldest.Push(e) }

// waitsFor tells that the request of a connection is still to come.
func (h *Handshakes) waitsFor(e conn.Entry) bool {
	c := &h.Conns[e.Slot]
	return c.Gen == e.Gen && c.Unfinished()
}

// Forget drops those at the front that are finished.
func (h *Handshakes) Forget() {
	for h.oldest.Len() > 0 && !h.waitsFor(h.oldest.First()) {
		h.oldest.Pop()
	}
}

// relievePressure closes the oldest unfinished handshakes when there are too
// many: a client that says nothing must not keep others out. One that shakes hands
// by TLS waits for the node. If it gave way, nobody would get in while more come
// than can be served.
func (h *Handshakes) relievePressure() {
	limit := h.Knobs.HandshakesMax.Get() / int64(max(1, h.Loop.Loops))
	if h.Totals.Open[push.ProtoNone] <= max(1, limit) {
		return
	}
	for h.oldest.Len() > 0 {
		if e := h.oldest.Pop(); h.waitsFor(e) && !h.TLSConns.Heard(e.Slot) {
			h.out.End(e.Slot, output.Abort, push.CloseHandshakePressure, "")
			return
		}
	}
}

// Proxied reads the PROXY header; n is 0 while it is incomplete.
func (h *Handshakes) Proxied(slot uint32, b []byte) (n int) {
	c := &h.Conns[slot]
	if c.Why == push.CloseProxy {
		h.out.End(slot, output.Abort, push.CloseProxy, "PROXY header from an address that is not in proxy_trusted")
		return 0
	}
	src, _, n, err := proxy.Parse(b)
	if err != nil {
		h.out.End(slot, output.Abort, push.CloseProxy, err.Error())
		return 0
	}
	if n == 0 {
		return 0
	}
	if src.IsValid() {
		h.FreePeer(slot, c)
		h.SetPeer(slot, c, netip.AddrPortFrom(src.Addr(), max(1, src.Port()))) // for port 0 see forwarded
	}
	h.SetState(slot, conn.StateHandshake)
	return n
}

// Request reads a request; n is 0 while it is incomplete or refused.
func (h *Handshakes) Request(slot uint32, b []byte) (n int) {
	// A head over the bound is refused however it was cut into segments.
	req, n, err := wire.ParseRequest(b[:min(len(b), HeadMax)], h.Dialect)
	if req != nil {
		req.AllowOrigin = h.readableBy(req.Origin)
	}
	var bad *wire.HTTPError
	switch {
	case errors.As(err, &bad):
		h.Reject(slot, push.CloseBadRequest, bad, req)
		return n
	case n == 0:
		return 0
	}
	if req.Preflight {
		h.out.Control(slot, &h.Conns[slot], wire.AppendPreflight(h.Scratch[:0], req))
		h.out.End(slot, output.Answered, push.CloseClient, "preflight")
		return 0
	}
	if p := h.preparationOf(slot); p != nil {
		if !p.ready {
			return 0
		}
		p.ready, h.Conns[slot].Asked = false, 0
		h.admit(slot, req, p.id)
		return n
	}
	h.forwarded(slot, b[:n])
	if req.WSKey != "" && h.Knobs.Deflate.Get() && wire.OffersDeflate(b[:n]) {
		h.Conns[slot].WS.EnableDeflate()
	}
	switch {
	case h.Conns[slot].Why == push.CloseMaxConns && !req.Dispatch:
		h.full(slot, req)
		return n
	case h.Denied(h.PeerOf(&h.Conns[slot]).Addr()):
		h.Reject(slot, push.CloseDenied, deniedAddress, req)
		return n
	case h.crowded(slot, req):
		return n
	case h.Shadow && !req.Tee:
		h.Reject(slot, push.CloseShadow, shadowOnly, req)
		return n
	case req.Claimed != nil:
		h.admitDialect(slot, req)
		return n
	case h.anyPage(slot, req) && req.AllowOrigin == "" && req.Foreign():
		h.Reject(slot, push.CloseAuth, foreignPage, req)
		return n
	}
	c, waited := &h.Conns[slot], time.Duration(0)
	if c.Asked != 0 {
		waited = time.Duration(h.NowMS-c.Asked) * time.Millisecond
	}
	id, bad, why := h.identify(slot, req, waited)
	if bad != nil && bad.Code == string(auth.CodeKeys) && waited < h.Knobs.HandshakeTimeout.Get() {
		if c.Asked == 0 {
			c.Asked = max(1, h.NowMS)
			h.Due(slot, conn.DueKeys, KeysRound)
		}
		return 0
	}
	c.Asked = 0
	if bad == nil && slices.ContainsFunc(id.Users, h.Router.Orders.Barred) {
		bad, why = barred, push.CloseKicked
	}
	switch {
	case bad != nil:
		h.Reject(slot, why, bad, req)
	case req.Dispatch:
		h.dispatch(slot, req, id.Users[0])
	case h.prepare(slot, c, id):
		return 0
	default:
		h.admit(slot, req, id)
	}
	return n
}

// admit welcomes an authenticated request, if its application has room.
func (h *Handshakes) admit(slot uint32, r *wire.Request, id auth.Identity) {
	if !h.appFull(slot, r, id.Users[0]) {
		h.welcome(slot, r, id)
	}
}

// anyPage tells that any web page could make the request: it shows no token, and
// certificates are shown by browsers.
func (h *Handshakes) anyPage(slot uint32, r *wire.Request) bool {
	_, certified, _ := h.TLSConns.Identity(slot)
	return h.Verifier == nil || certified && r.Token == ""
}

// KeysRound is how often a request is looked at whose token waits for keys.
const KeysRound = 200 * time.Millisecond

// readableBy is the origin that may read an answer to a page of origin; "" none.
func (h *Handshakes) readableBy(origin string) string {
	for _, o := range []string{origin, "*"} { // for * a browser sends no cookies
		if slices.Contains(h.AllowOrigins, o) {
			return o
		}
	}
	return ""
}

func (h *Handshakes) identify(slot uint32, r *wire.Request, waited time.Duration) (id auth.Identity, bad *wire.HTTPError, why push.CloseReason) {
	id, certified, err := h.TLSConns.Identity(slot)
	switch {
	case h.Verifier == nil:
		id, err = auth.Open(r.Users, r.Groups)
	case !certified || r.Token != "":
		id, err = h.Verifier.Verify(r.Token, waited)
	}
	if err == nil {
		return id, nil, 0
	}
	status, code, why := http.StatusUnauthorized, "auth", push.CloseAuth
	var refused *auth.Error
	if errors.As(err, &refused) {
		code = string(refused.Code)
	}
	switch auth.Code(code) {
	case auth.CodeExpired:
		why = push.CloseExpired
	case auth.CodeKeys:
		status, why = http.StatusServiceUnavailable, push.CloseHandshakeTimeout
	}
	return id, &wire.HTTPError{Status: status, Code: code, Message: err.Error()}, why
}

// Reject answers a request that does not become a session; r is what was read of
// it, nil for nothing. A page is let in and told goodbye: it would take a refused
// WebSocket for a dead network.
func (h *Handshakes) Reject(slot uint32, why push.CloseReason, e *wire.HTTPError, r *wire.Request) {
	c, detail := &h.Conns[slot], e.Code+": "+e.Message
	if r != nil && r.Claimed != nil {
		h.rejectDialect(slot, r, protocol.Rejected{Reason: why, Code: e.Code, Message: e.Message})
		return
	}
	if r == nil || !r.SeesCloseOnly() {
		h.out.Control(slot, c, wire.AppendHTTPError(h.Scratch[:0], e, r))
		h.out.End(slot, output.Answered, why, detail)
		return
	}
	c.Proto = r.Proto
	h.Totals.Open[push.ProtoNone]--
	h.Totals.Open[r.Proto]++
	h.out.Control(slot, c, c.Protocol().Encode(c.Protocol().Hello(h.Scratch[:0], r), protocol.Refused{Code: e.Code, Message: e.Message}))
	h.out.End(slot, output.Graceful, why, detail)
}

// foreignPage answers any page that a visitor of this machine has opened: without
// tokens it could read what every user is sent.
var foreignPage = &wire.HTTPError{Status: http.StatusForbidden, Code: "cross_origin",
	Message: "a web page of another origin is connecting without a token: allow its origin (pushd --cors-allow-origins), or require tokens (--auth jwt)"}

// barred answers a user whom a back end has sent away for a time.
var barred = &wire.HTTPError{Status: http.StatusForbidden, Code: "barred", Message: router.ErrBarred.Error()}

// shadowOnly answers a client of its own on a node that is a shadow. What a
// shadow is sent was sent by another node already, so it must reach nobody.
var shadowOnly = &wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "shadow",
	Message: "this node is a shadow and accepts only mirrored clients; connect to another node"}

// dispatch tells a user where to connect, and ends the connection.
func (h *Handshakes) dispatch(slot uint32, r *wire.Request, user string) {
	where, no := h.Dispatch.Where(user, r.Region)
	if no != nil {
		h.Reject(slot, push.CloseBadRequest, &wire.HTTPError{Status: no.Status, Code: no.Code, Message: no.Message, RetryAfter: h.retryAfter()}, r)
		return
	}
	body, _ := json.Marshal(where) // strings and numbers
	h.out.Control(slot, &h.Conns[slot], wire.AppendJSON(h.Scratch[:0], r, append(body, '\n')))
	h.out.End(slot, output.Answered, push.CloseClient, "dispatch")
}

// HeadTooLarge answers a request that does not end.
var HeadTooLarge = &wire.HTTPError{Status: 431, Code: "head_too_large",
	Message: "the request head is larger than 16 KiB; send fewer or shorter headers"}

// HeadMax bounds a request head, and what a connection may hold undecoded.
const HeadMax = 16 << 10
