// Package handshake takes a connection from the accepted socket to its hello frame.
package handshake

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/bridge"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/heartbeat"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/relay"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/proxy"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Handshakes brings connections from the socket to the first message.
type Handshakes struct {
	conns     *conn.Records
	node      *conn.Core
	loop      *reactor.Loop
	out       *output.Writer
	members   *members.Set
	trace     *instrument.Tracing
	tee       *instrument.Tee
	heartbeat *heartbeat.Heartbeat
	positions *position.Tracker
	relay     *relay.Requests
	reparse   func(slot uint32, c *conn.Conn)

	counts     *conn.Counts
	networks   *conn.Networks
	access     *conn.Access
	logins     *conn.Logins
	store      *conn.Store
	closed     *stats.Closed
	outcomes   *outcome.Meter
	bridge     *bridge.Bridge       // see conn.Shared
	dispatcher *dispatch.Dispatcher // see conn.Fleet

	oldest   conn.FIFO[conn.Entry]    // unfinished handshakes, oldest first
	waiting  map[uint32]*waitingLogin // by slot
	surplus  map[uint32]bool          // the slots that count in conn.Counts.Surplus
	upgraded map[uint32]bool          // the slots that have had upgradeEarly, until their login ends
	called   call
	stopping bool

	awaitingStore int // calls of Inbox.Prepare

	storeAwaited int64 // ns clock; see storeIsOpening
}

// New returns the handshakes of a loop. reparse passes a connection's buffered input to Request again.
func New(r *conn.Records, shared *conn.Shared, out *output.Writer, set *members.Set, positions *position.Tracker, beat *heartbeat.Heartbeat,
	requests *relay.Requests, instruments instrument.Set, reparse func(slot uint32, c *conn.Conn)) *Handshakes {
	h := &Handshakes{
		conns: r, node: r.Node(), loop: r.Loop,
		out: out, members: set, positions: positions, heartbeat: beat, trace: instruments.Trace, tee: instruments.Tee,
		relay: requests, reparse: reparse,
		counts: &shared.Counts, networks: &shared.Networks, access: &shared.Access, logins: &shared.Logins, store: &shared.Store,
		closed: shared.Meters.Closed, outcomes: &shared.Meters.Outcomes, bridge: shared.Bridge, dispatcher: shared.Fleet.Dispatch,
		waiting: map[uint32]*waitingLogin{}, surplus: map[uint32]bool{}, upgraded: map[uint32]bool{},
	}
	r.Admission.Pending = h.pending
	r.Admission.Requests.Serve = func(slot uint32) { h.resume(call{slot, false}) }
	r.Admission.Requests.Refuse = func(slot uint32) { h.resume(call{slot, true}) }
	r.Loop.HasRoom = h.hasRoom
	return h
}

// Accept takes a socket that was accepted.
func (h *Handshakes) Accept(fd int, peer netip.AddrPort, from *reactor.Listener) (uint64, bool) {
	h.conns.UpdateClock()
	h.conns.Totals.Accepted++
	full := h.counts.Open.Add(1) > h.node.Knobs.ConnsMax.Get()
	if from.TLS && !from.Proxy && h.networks.Denied(peer.Addr()) { // not worth a handshake
		h.refuse(fd, peer, push.CloseDenied)
		return 0, false
	}
	state := conn.StateHandshake
	if from.Proxy {
		state = conn.StateProxy
	}
	slot, ok := h.conns.Open(fd, peer, state)
	if !ok {
		h.refuse(fd, peer, push.CloseMaxConns)
		return 0, false
	}
	c := h.conns.Conn(slot)
	if full {
		c.Why = push.CloseMaxConns // said once it has asked
		h.surplus[slot] = true
		h.counts.Surplus.Add(1)
	}
	if from.TLS {
		h.conns.TLSConns.Start(slot, fd)
	}
	if from.Proxy && !h.networks.Trusted(peer.Addr()) {
		c.Why = push.CloseProxy // it can be closed only after the loop has begun to watch it
	}
	h.heartbeat.Seen(slot)
	h.AwaitRequest(slot, c, h.node.Knobs.HandshakeTimeout.Get())
	h.relievePressure()
	return h.conns.EventData(slot), true
}

// RefusedMax is how many connections beyond conns.max are heard out at a time, to be told that the node is full.
// Further ones wait in the listen queue: a proxy would take a node that cuts them off for broken.
const RefusedMax = 256

// hasRoom reports whether the loop may accept a connection. Open alone would not do, because an operator can lower
// conns.max below it.
func (h *Handshakes) hasRoom() bool {
	return h.counts.Surplus.Load() < RefusedMax || h.counts.Open.Load() < h.node.Knobs.ConnsMax.Get()+RefusedMax
}

// findsNodeFull reports whether a request is to be refused because of conns.max.
func findsNodeFull(c *conn.Conn, r *wire.Request) bool {
	return c.Why == push.CloseMaxConns && !r.Dispatch
}

// refuse cuts off a connection before it has a record.
func (h *Handshakes) refuse(fd int, peer netip.AddrPort, why push.CloseReason) {
	h.outcomes.Refused(refusedRequest(why), "", why.String(), outcome.Client{Addr: peer.Addr()})
	h.counts.Open.Add(-1)
	h.conns.Totals.Closed[why]++
	h.closed.Add(stats.ClosedConn{At: h.node.Clock.Wall(h.loop.Now()), Peer: peer, Reason: why, Refused: true})
	h.loop.CloseFD(fd)
}

var nodeFull = wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "max_conns", Message: "this node is full; connect to another node"}

// full refuses a request to a full node.
func (h *Handshakes) full(slot uint32, r *wire.Request) {
	e := nodeFull
	e.RetryAfter = h.retryAfter()
	h.reject(slot, push.CloseMaxConns, &e, r)
}

// RetryLeast are the seconds after which the first of those who were refused come back,
// and retryMost the last: each has its own, so that they do not come together again.
const (
	RetryLeast = 5
	RetryMost  = 15
)

func (h *Handshakes) retryAfter() int { return RetryLeast + rand.IntN(RetryMost-RetryLeast+1) }

// AwaitRequest bounds the time until a request is complete.
func (h *Handshakes) AwaitRequest(slot uint32, c *conn.Conn, timeout time.Duration) {
	h.conns.Due(slot, conn.DueHandshake, timeout)
	h.oldest.Push(conn.Entry{Slot: slot, Gen: c.Gen()})
}

// waitsFor tells that the request of a connection is still to come.
func (h *Handshakes) waitsFor(e conn.Entry) bool {
	c := h.conns.Conn(e.Slot)
	return c.Gen() == e.Gen && c.Unfinished()
}

// Forget drops those at the front that are finished.
func (h *Handshakes) Forget() {
	for h.oldest.Len() > 0 && !h.waitsFor(h.oldest.First()) {
		h.oldest.Pop()
	}
}

// relievePressure closes the oldest unfinished handshakes when there are too
// many: a client that says nothing must not keep others out. A client in a TLS handshake
// or in the admission queue waits for the node, and stays.
func (h *Handshakes) relievePressure() {
	limit := h.node.Knobs.HandshakesMax.Get() / int64(max(1, h.loop.Loops))
	queue := &h.conns.Admission.Requests
	if h.conns.Totals.Open[push.ProtoNone]-int64(h.conns.Admission.Len()) <= max(1, limit) {
		return
	}
	for h.oldest.Len() > 0 {
		if e := h.oldest.Pop(); h.waitsFor(e) && !h.conns.TLSConns.Heard(e.Slot) && !queue.Has(e.Slot) {
			h.out.End(e.Slot, output.Abort, push.CloseHandshakePressure, "")
			return
		}
	}
}

// Proxied reads the PROXY header; n is 0 while it is incomplete.
func (h *Handshakes) Proxied(slot uint32, b []byte) (n int) {
	c := h.conns.Conn(slot)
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
		h.conns.SetPeer(slot, c, netip.AddrPortFrom(src.Addr(), max(1, src.Port()))) // for port 0 see forwarded
	}
	h.conns.SetState(slot, conn.StateHandshake)
	return n
}

// Request reads a request; n is 0 while it is incomplete, waits or is refused. If the request announces a body, the caller
// takes that out of b, and passes the collected bytes. leaving says that the end of the stream may follow.
func (h *Handshakes) Request(slot uint32, b, collected []byte, leaving bool) (n int, body Body) {
	req, n := h.parse(slot, b)
	if req == nil {
		if n == 0 && len(b) >= HeadMax && h.conns.Conn(slot).State() == conn.StateHandshake {
			h.rejectInvalid(slot, headTooLarge, nil, b)
		}
		return n, body
	}
	head := b[:n]
	if upgradesEarly(req) {
		h.upgradeEarly(slot, req, head)
	}
	if req.HasBody {
		body = Body{Start: n, Len: req.BodyLen}
		if !body.Complete(collected) {
			return 0, body
		}
		if bad := req.ReadBody(collected); bad != nil {
			h.forwarded(slot, head)
			h.rejectInvalid(slot, bad, req, head)
			return n, body
		}
	}
	if h.logIn(slot, req, head, leaving) != finished {
		return 0, body
	}
	delete(h.upgraded, slot)
	return n, body
}

// parse returns the request of a client that wants to log in, and the length of its head. It answers other requests itself.
func (h *Handshakes) parse(slot uint32, b []byte) (_ *wire.Request, n int) {
	// A head over the bound is refused however it was cut into segments.
	req, n, err := wire.ParseRequest(b[:min(len(b), HeadMax)], h.access.Dialect)
	if req != nil {
		req.AllowOrigin = h.readableBy(req.Origin)
		h.conns.SetClient(slot, conn.Client{Name: req.Client, Network: req.Network, Reports: req.Reports, Receipts: req.Receipts})
	}
	var bad *wire.HTTPError
	switch {
	case req != nil && h.conns.Conn(slot).Is(conn.FlagListenerCheck):
		h.answerCheck(slot, req)
		return nil, n
	case h.isForAPI(req):
		h.relayRequest(slot, req, b[:n], b)
		return nil, len(b)
	case errors.As(err, &bad):
		if req != nil { // the head is complete, so it has the proxy's own header
			h.forwarded(slot, b[:n])
		}
		h.rejectInvalid(slot, bad, req, b)
		return nil, n
	case n == 0:
		return nil, 0
	}
	if req.IsReport {
		h.takeReport(slot, req, b[:n-len(req.Report)])
		return nil, 0
	}
	if req.Preflight {
		h.forwarded(slot, b[:n])
		h.countCORS(slot, req)
		h.out.Control(slot, h.conns.Conn(slot), wire.AppendPreflight(h.conns.Scratch(), req))
		h.out.End(slot, output.Answered, push.CloseClient, "preflight")
		return nil, 0
	}
	return req, n
}

// logIn continues the login of a complete request, if the request has its turn.
func (h *Handshakes) logIn(slot uint32, r *wire.Request, head []byte, leaving bool) loginState {
	c := h.conns.Conn(slot)
	if !h.hasTurn(slot, c, r, head, leaving) {
		return awaitingRequest
	}
	began, charged := h.node.Clock.Now(), isLogin(c, r)
	state := h.step(slot, r, head)
	if charged {
		h.conns.Admission.Spend(time.Duration(h.node.Clock.Now() - began))
	}
	return state
}

// admit welcomes an authenticated request, if its application is below its limit.
func (h *Handshakes) admit(slot uint32, r *wire.Request, id auth.Identity) {
	if !h.appFull(slot, r, id.Users[0]) {
		h.welcome(slot, r, id)
	}
}

// anyPage tells that any web page could make the request: it shows no token, and
// certificates are shown by browsers.
func (h *Handshakes) anyPage(slot uint32, r *wire.Request) bool {
	_, certified, _ := h.conns.TLSConns.Identity(slot)
	return h.access.Verifier == nil || r.Guest || certified && r.Token == ""
}

// readableBy is the origin that may read an answer to a page of origin; "" none.
func (h *Handshakes) readableBy(origin string) string {
	switch {
	case h.logins.AllowOrigins.Names(origin):
		return origin
	case h.logins.AllowOrigins.Allows(origin):
		return "*" // for which a browser sends no cookies
	}
	return ""
}

func (h *Handshakes) identify(slot uint32, r *wire.Request, waited time.Duration) (id auth.Identity, bad *wire.HTTPError, why push.CloseReason) {
	id, certified, err := h.conns.TLSConns.Identity(slot)
	switch {
	case h.access.Verifier == nil:
		if err := h.access.CheckProtected(h.conns.Conn(slot), protocol.UseLogin, r.Users...); err != nil {
			return id, &wire.HTTPError{Status: http.StatusForbidden, Code: "forbidden", Message: err.Error()}, push.CloseAuth
		}
		if h.logins.MirroredTokens != nil && r.Token != "" {
			_, _ = h.logins.MirroredTokens.Verify(r.Token, 0)
		}
		id, err = auth.Open(r.Users, r.Groups)
	case !certified || r.Token != "":
		bad = h.useCookie(r)
		if bad != nil {
			return id, bad, push.CloseAuth
		}
		id, err = h.access.Verifier.Verify(r.Token, waited)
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
func (h *Handshakes) reject(slot uint32, why push.CloseReason, e *wire.HTTPError, r *wire.Request) {
	c, detail := h.conns.Conn(slot), e.Code+": "+e.Message
	h.countRefusal(slot, why, e, r)
	if r != nil && r.Claimed != nil {
		h.rejectDialect(slot, r, protocol.Rejected{Reason: why, Code: e.Code, Message: e.Message})
		return
	}
	mustReturn := r != nil && r.Proto == push.ProtoSSE && !r.Dispatch && passes(e) // an error status ends an EventSource for good
	if r == nil || !r.SeesCloseOnly() && !mustReturn {
		h.out.Control(slot, c, wire.AppendHTTPError(h.conns.Scratch(), httpErrorFor(e, r), r))
		h.out.End(slot, output.Answered, why, detail)
		return
	}
	h.conns.SetProto(c, r.Proto)
	r.RetryMS = e.RetryMS
	if mustReturn && r.RetryMS == 0 {
		r.RetryMS = RetryLeast*1000 + rand.Int64N((RetryMost-RetryLeast)*1000)
	}
	p := c.Protocol()
	refusal := p.Encode(p.Hello(h.conns.Scratch(), r), protocol.Refused{Code: e.Code, Message: e.Message, RetryMS: r.RetryMS})
	h.out.Control(slot, c, p.Close(refusal, closeReasonFor(why, e, r))) // one write, because a storm has many refusals
	h.out.End(slot, output.Answered, why, detail)
}

// passes reports whether a refusal ends with time.
func passes(e *wire.HTTPError) bool {
	return e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable && e != shadowOnly
}

// foreignPage answers any page that a visitor of this machine has opened: without
// tokens it could read what every user is sent.
var foreignPage = &wire.HTTPError{Status: http.StatusForbidden, Code: "cross_origin",
	Message: "a web page of another origin is connecting without a token: allow its origin (pushfleetd --cors-allow-origins), or require tokens (--auth jwt)"}

// shadowOnly answers a client of its own on a node that is a shadow. What a
// shadow is sent was sent by another node already, so it must reach nobody.
var shadowOnly = &wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "shadow",
	Message: "this node is a shadow and accepts only mirrored clients; connect to another node"}

// dispatch tells a user where to connect, and ends the connection.
func (h *Handshakes) dispatch(slot uint32, r *wire.Request, user string) {
	where, no := h.dispatcher.Where(user, r.Region)
	if no != nil {
		h.rejectInvalid(slot, &wire.HTTPError{Status: no.Status, Code: no.Code, Message: no.Message, RetryAfter: h.retryAfter()}, r, nil)
		return
	}
	body, _ := json.Marshal(where) // strings and numbers
	h.out.Control(slot, h.conns.Conn(slot), wire.AppendJSON(h.conns.Scratch(), r, append(body, '\n')))
	h.out.End(slot, output.Answered, push.CloseClient, "dispatch")
}

// headTooLarge answers a request that does not end.
var headTooLarge = &wire.HTTPError{Status: 431, Code: "head_too_large",
	Message: "the request head is larger than 16 KiB; send fewer or shorter headers"}

// HeadMax bounds a request head, and what a connection may hold undecoded.
const HeadMax = 16 << 10
