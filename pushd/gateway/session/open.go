package session

import (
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
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/proxy"
)

// handshakes brings connections from the socket to the first message.
type handshakes struct {
	*records
	out       *output
	members   *membership
	trace     *tracing
	tee       *tee
	heartbeat *heartbeat
	mail      *mail
	reparse   func(slot uint32, c *Conn, more []byte) // input.plaintext
	oldest    fifo[entry]                             // unfinished ones, in the order in which they came
}

// open takes a socket that was accepted.
func (h *handshakes) open(fd int, peer netip.AddrPort, from *reactor.Listener) (uint64, bool) {
	h.nowMS = reactor.MS(h.Loop.Now())
	h.totals.Accepted++
	over := h.Shared.Open.Add(1) - h.Knobs.ConnsMax.Get()
	if over > RefusedMax || over > 0 && from.TLS { // a handshake would cost what the node does not have
		h.refuse(fd, push.CloseMaxConns)
		return 0, false
	}
	if from.TLS && !from.Proxy && h.denied(peer.Addr()) { // not worth a handshake
		h.refuse(fd, push.CloseDenied)
		return 0, false
	}
	slot, ok := h.slots.Take()
	if !ok {
		h.refuse(fd, push.CloseMaxConns)
		return 0, false
	}
	h.Cols.Used.Store(h.slots.High())
	c := &h.conns[slot]
	gen := c.gen + 1
	if gen == 0 {
		gen = 1
	}
	*c = Conn{fd: int32(fd), gen: gen, opened: h.nowMS, readAt: h.nowMS}
	h.setPeer(slot, c, peer)
	if over > 0 {
		c.why = push.CloseMaxConns // said once it has asked
	}
	if from.TLS {
		h.tls.Start(slot, fd)
	}
	h.lastSeen[slot] = h.nowMS
	h.totals.Open[push.ProtoNone]++
	state := StateHandshake
	if from.Proxy {
		state = StateProxy
		if !h.trusted(peer.Addr()) {
			// Watched sockets only can be closed the usual way.
			c.why = push.CloseProxy
		}
	}
	h.setState(slot, state)
	h.awaitRequest(slot, c)
	h.relievePressure()
	return uint64(gen)<<32 | uint64(slot), true
}

// RefusedMax is how many connections beyond conns.max are heard out, to be told that
// the node is full: an answer to a request that was not read is lost with it, and a
// proxy takes the node for broken. More are cut off.
const RefusedMax = 256

// refuse cuts off a connection before it has a record.
func (h *handshakes) refuse(fd int, why push.CloseReason) {
	h.Shared.Open.Add(-1)
	h.totals.Closed[why]++
	h.Loop.CloseFD(fd)
}

var nodeFull = wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "max_conns", Message: "this node is full; connect to another one"}

// full refuses a request to a node without room.
func (h *handshakes) full(slot uint32, r *wire.Request) {
	e := nodeFull
	e.RetryAfter = h.retryAfter()
	h.reject(slot, push.CloseMaxConns, &e, r)
}

// retryLeast are the seconds after which the first of those who were refused come back,
// and retryMost the last: each has its own, so that they do not come together again.
const (
	retryLeast = 5
	retryMost  = 15
)

func (h *handshakes) retryAfter() int { return retryLeast + rand.IntN(retryMost-retryLeast+1) }

// awaitRequest bounds the time until a request is complete.
func (h *handshakes) awaitRequest(slot uint32, c *Conn) {
	h.due(slot, dueHandshake, h.Knobs.HandshakeTimeout.Get())
	h.oldest.push(entry{slot: slot, gen: c.gen})
}

// unfinished tells that a connection has not sent its request yet.
func (c *Conn) unfinished() bool { return c.state == StateHandshake || c.state == StateProxy }

// waitsFor tells that the request of a connection is still to come.
func (h *handshakes) waitsFor(e entry) bool {
	c := &h.conns[e.slot]
	return c.gen == e.gen && c.unfinished()
}

// forget drops those at the front that are finished.
func (h *handshakes) forget() {
	for h.oldest.len() > 0 && !h.waitsFor(h.oldest.first()) {
		h.oldest.pop()
	}
}

// relievePressure closes the oldest unfinished handshakes when there are too
// many: a client that says nothing must not keep others out. One that shakes hands
// by TLS waits for the node. If it gave way, nobody would get in while more come
// than can be served.
func (h *handshakes) relievePressure() {
	limit := h.Knobs.HandshakesMax.Get() / int64(max(1, h.Loop.Loops))
	if h.totals.Open[push.ProtoNone] <= max(1, limit) {
		return
	}
	for h.oldest.len() > 0 {
		if e := h.oldest.pop(); h.waitsFor(e) && !h.tls.Heard(e.slot) {
			h.out.end(e.slot, abort, push.CloseHandshakePressure, "")
			return
		}
	}
}

// proxied reads the PROXY header; n is 0 while it is incomplete.
func (h *handshakes) proxied(slot uint32, b []byte) (n int) {
	c := &h.conns[slot]
	if c.why == push.CloseProxy {
		h.out.end(slot, abort, push.CloseProxy, "PROXY header from an address that is not in proxy_trusted")
		return 0
	}
	src, _, n, err := proxy.Parse(b)
	if err != nil {
		h.out.end(slot, abort, push.CloseProxy, err.Error())
		return 0
	}
	if n == 0 {
		return 0
	}
	if src.IsValid() {
		h.freePeer(slot, c)
		h.setPeer(slot, c, netip.AddrPortFrom(src.Addr(), max(1, src.Port()))) // for port 0 see forwarded
	}
	h.setState(slot, StateHandshake)
	return n
}

// request reads a request; n is 0 while it is incomplete or refused.
func (h *handshakes) request(slot uint32, b []byte) (n int) {
	// A head over the bound is refused however it was cut into segments.
	req, n, err := wire.ParseRequest(b[:min(len(b), headMax)])
	if req != nil {
		req.AllowOrigin = h.readableBy(req.Origin)
	}
	var bad *wire.HTTPError
	switch {
	case errors.As(err, &bad):
		h.reject(slot, push.CloseBadRequest, bad, req)
		return n
	case n == 0:
		return 0
	}
	if req.Preflight {
		h.out.control(slot, &h.conns[slot], wire.AppendPreflight(h.scratch[:0], req))
		h.out.end(slot, answered, push.CloseClient, "preflight")
		return 0
	}
	if p := h.mail.preparationOf(slot); p != nil {
		if !p.ready {
			return 0
		}
		p.ready, h.conns[slot].asked = false, 0
		h.admit(slot, req, p.id)
		return n
	}
	h.forwarded(slot, b[:n])
	switch {
	case h.conns[slot].why == push.CloseMaxConns && !req.Dispatch:
		h.full(slot, req)
		return n
	case h.denied(h.peerOf(&h.conns[slot]).Addr()):
		h.reject(slot, push.CloseDenied, deniedAddress, req)
		return n
	case h.crowded(slot, req):
		return n
	case h.Shadow && !req.Tee:
		h.reject(slot, push.CloseShadow, shadowOnly, req)
		return n
	case h.anyPage(slot, req) && req.AllowOrigin == "" && req.Foreign():
		h.reject(slot, push.CloseAuth, foreignPage, req)
		return n
	}
	c, waited := &h.conns[slot], time.Duration(0)
	if c.asked != 0 {
		waited = time.Duration(h.nowMS-c.asked) * time.Millisecond
	}
	id, bad, why := h.identify(slot, req, waited)
	if bad != nil && bad.Code == string(auth.CodeKeys) && waited < h.Knobs.HandshakeTimeout.Get() {
		if c.asked == 0 {
			c.asked = max(1, h.nowMS)
			h.due(slot, dueKeys, keysRound)
		}
		return 0
	}
	c.asked = 0
	if bad == nil && slices.ContainsFunc(id.Users, h.Router.Orders.Barred) {
		bad, why = barred, push.CloseKicked
	}
	switch {
	case bad != nil:
		h.reject(slot, why, bad, req)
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
func (h *handshakes) admit(slot uint32, r *wire.Request, id auth.Identity) {
	if !h.appFull(slot, r, id.Users[0]) {
		h.welcome(slot, r, id)
	}
}

// anyPage tells that any web page could make the request: it shows no token, and
// certificates are shown by browsers.
func (h *handshakes) anyPage(slot uint32, r *wire.Request) bool {
	_, certified, _ := h.tls.Identity(slot)
	return h.Verifier == nil || certified && r.Token == ""
}

// keysRound is how often a request is looked at whose token waits for keys.
const keysRound = 200 * time.Millisecond

// readableBy is the origin that may read an answer to a page of origin; "" none.
func (h *handshakes) readableBy(origin string) string {
	for _, o := range []string{origin, "*"} { // for * a browser sends no cookies
		if slices.Contains(h.AllowOrigins, o) {
			return o
		}
	}
	return ""
}

func (h *handshakes) identify(slot uint32, r *wire.Request, waited time.Duration) (id auth.Identity, bad *wire.HTTPError, why push.CloseReason) {
	id, certified, err := h.tls.Identity(slot)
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

// reject answers a request that does not become a session; r is what was read of
// it, nil for nothing. A page is let in and told goodbye: it would take a refused
// WebSocket for a dead network.
func (h *handshakes) reject(slot uint32, why push.CloseReason, e *wire.HTTPError, r *wire.Request) {
	c, detail := &h.conns[slot], e.Code+": "+e.Message
	if r == nil || !r.SeesCloseOnly() {
		h.out.control(slot, c, wire.AppendHTTPError(h.scratch[:0], e, r))
		h.out.end(slot, answered, why, detail)
		return
	}
	c.proto = r.Proto
	h.totals.Open[push.ProtoNone]--
	h.totals.Open[r.Proto]++
	h.out.control(slot, c, c.protocol().Encode(c.protocol().Hello(h.scratch[:0], r), protocol.Refused{Code: e.Code, Message: e.Message}))
	h.out.end(slot, graceful, why, detail)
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
