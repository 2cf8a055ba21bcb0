package handshake

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
)

// loginState is the progress of a login. A login passes through the states in this order, and skips the waits that
// it does not need. While it waits, its request stays in the input buffer and is parsed again for each step.
type loginState uint8

const (
	awaitingRequest  loginState = iota // until the request is complete, or handshake.timeout
	awaitingKeys                       // until the keys for the token are loaded, or keysWaitMax or handshake.timeout
	awaitingPosition                   // with ?ack=only: until the node has read the store up to the position, or ackWaitMax
	awaitingOpen                       // until a new process has opened the store, or conn.Store.OpenWait
	awaitingStore                      // until Inbox.Prepare has looked up the users' follows
	storeReady                         // the next step admits the client
	finished                           // the connection is open, closing or closed
)

// retryInterval is the time between the steps of a waiting login.
const retryInterval = 200 * time.Millisecond

// keysWaitMax is shorter than the connect timeouts of common clients, so that they get the refusal.
const keysWaitMax = 5 * time.Second

// waitingLogin is a login whose request is complete, but cannot be answered yet.
//
//handover:checked
type waitingLogin struct {
	state  loginState     `handover:"rebuilt"`
	since  uint32         `handover:"via Asked"` // ms clock at which the wait began; never 0
	id     auth.Identity  `handover:"rebuilt"`   // from awaitingPosition on
	client outcome.Client `handover:"rebuilt"`   // as the request claims

	fromCookie bool `handover:"rebuilt"` // wire.Request.FromCookie, which parsing the request again does not set
}

func (h *Handshakes) stateOf(slot uint32, c *conn.Conn) loginState {
	if !c.Unfinished() {
		return finished
	}
	if w := h.waiting[slot]; w != nil {
		return w.state
	}
	return awaitingRequest
}

// wait puts a login into a waiting state, unless the login is in that state already.
func (h *Handshakes) wait(slot uint32, r *wire.Request, state loginState, id auth.Identity) loginState {
	if w := h.waiting[slot]; w == nil || w.state != state {
		h.waiting[slot] = &waitingLogin{state: state, since: max(1, h.conns.NowMS), id: id, client: h.claimedClient(slot, r), fromCookie: r.FromCookie}
		h.waiting[slot].client.User = strings.Clone(h.waiting[slot].client.User)
		h.conns.Touched(slot)
		h.conns.Due(slot, conn.DueKeys, retryInterval)
	}
	return state
}

// Release forgets the login of a connection that has closed.
func (h *Handshakes) Release(slot uint32) {
	delete(h.waiting, slot)
	delete(h.upgraded, slot)
	h.conns.Admission.Leave(&h.conns.Admission.Requests, slot, h.loop.Now())
	if h.surplus[slot] {
		delete(h.surplus, slot)
		h.counts.Surplus.Add(-1)
	}
}

// step continues a login as far as possible, and returns its new state. head is the text of the request.
func (h *Handshakes) step(slot uint32, r *wire.Request, head []byte) loginState {
	c := h.conns.Conn(slot)
	if w := h.waiting[slot]; w != nil {
		r.FromCookie = w.fromCookie
	}
	to := finished
	switch h.stateOf(slot, c) {
	case awaitingRequest, awaitingKeys:
		to = h.screen(slot, c, r, head)
	case awaitingPosition:
		to = h.acknowledge(slot, r, h.waiting[slot].id)
	case awaitingOpen:
		to = h.prepare(slot, r, h.waiting[slot].id)
	case awaitingStore:
		to = awaitingStore
	case storeReady:
		h.admit(slot, r, h.waiting[slot].id)
	}
	if to == finished {
		delete(h.waiting, slot)
	}
	return to
}

// Retry handles conn.DueKeys: a waiting login takes another step.
func (h *Handshakes) Retry(slot uint32, c *conn.Conn) {
	if h.conns.Admission.Requests.Has(slot) {
		h.conns.Due(slot, conn.DueKeys, queueRetryInterval)
		return
	}
	if state := h.stateOf(slot, c); state == awaitingRequest || state == finished {
		return
	}
	h.reparse(slot, c)
	if h.stateOf(slot, c) != finished {
		h.conns.Due(slot, conn.DueKeys, retryInterval)
	}
}

// Timeout handles conn.DueHandshake: it closes a connection that has not sent its request, or has missed the
// deadline of its dialect.
func (h *Handshakes) Timeout(slot uint32, c *conn.Conn) {
	switch {
	case c.Queue.Dialect && c.Receiving() && uint32(h.loop.Now()/1e9) >= c.Expiry():
		h.out.End(slot, output.Graceful, push.CloseExpired, "")
	case h.stateOf(slot, c) != awaitingRequest || h.conns.Admission.Requests.Has(slot):
	case h.conns.TLSConns.Delayed(slot, h.node.Knobs.HandshakeTimeout.Get()): // the wait for the node does not count
		h.conns.Due(slot, conn.DueHandshake, queueRetryInterval)
	case c.Is(conn.FlagKeep):
		h.out.End(slot, output.Abort, push.ClosePollDone, "")
	default:
		h.out.End(slot, output.Abort, push.CloseHandshakeTimeout, "")
	}
}

// screen makes the checks that need no identity, and then authenticates the request.
func (h *Handshakes) screen(slot uint32, c *conn.Conn, r *wire.Request, head []byte) loginState {
	h.conns.SetBackEnd(c, false)
	h.forwarded(slot, head)
	h.countCORS(slot, r)
	h.negotiateDeflate(c, r, head)
	switch {
	case findsNodeFull(c, r):
		h.full(slot, r)
	case h.networks.Denied(h.conns.PeerOf(c).Addr()):
		h.reject(slot, push.CloseDenied, deniedAddress, r)
	case h.logins.DirectOnly && wire.Proxied(head):
		h.logins.ProxiedAt.Store(h.loop.Now())
		h.reject(slot, push.CloseAuth, proxiedWithoutAuth, r)
	case !h.logins.Shadow && h.needsTLS(slot, c):
		h.reject(slot, push.CloseAuth, plainClient, r)
	case h.rejectBehind(slot, r), h.crowded(slot, r):
	case h.logins.Shadow && !r.Tee:
		h.reject(slot, push.CloseShadow, shadowOnly, r)
	case r.Claimed != nil:
		h.admitDialect(slot, r)
	case h.anyPage(slot, r) && r.AllowOrigin == "" && r.Foreign():
		h.reject(slot, push.CloseAuth, foreignPage, r)
	case r.Guest:
		h.admitGuest(slot, c, r)
	default:
		return h.authenticate(slot, r)
	}
	return finished
}

func (h *Handshakes) authenticate(slot uint32, r *wire.Request) loginState {
	var waited time.Duration
	if w := h.waiting[slot]; w != nil {
		waited = time.Duration(h.conns.NowMS-w.since) * time.Millisecond
	}
	id, bad, why := h.identify(slot, r, waited)
	switch {
	case bad != nil && bad.Code == string(auth.CodeKeys) && waited < min(keysWaitMax, h.node.Knobs.HandshakeTimeout.Get()):
		return h.wait(slot, r, awaitingKeys, auth.Identity{})
	case bad != nil:
		h.reject(slot, why, bad, r)
	case h.rejectRevoked(slot, r, id):
	case r.Dispatch:
		h.dispatch(slot, r, id.Users[0])
	case r.AckOnly:
		return h.acknowledge(slot, r, id)
	default:
		return h.prepare(slot, r, id)
	}
	return finished
}

// prepare admits a client, unless the node must first look up its users' follows.
func (h *Handshakes) prepare(slot uint32, r *wire.Request, id auth.Identity) loginState {
	if h.store.Inbox != nil && h.store.Inbox.Prepares() {
		to := h.conns.Handle(slot)
		waits := h.store.Inbox.Prepare(id.Users, id.Groups, func() { h.loop.Call(func() { h.prepared(to) }) })
		if waits {
			h.awaitingStore++
			return h.wait(slot, r, awaitingStore, id)
		}
	}
	if h.storeIsOpening(r, id.Users) {
		return h.wait(slot, r, awaitingOpen, id)
	}
	h.admit(slot, r, id)
	return finished
}

// resumePatience multiplies conn.Store.OpenWait for a client that resumes all its groups. It loses nothing by waiting,
// even for an election among the replicas, but an incomplete login would cost it a gap.
const resumePatience = 4

// storeIsOpening reports whether a login should wait for its users' follows. All waits of a loop count from its first,
// so a store that stays down delays only the first logins.
func (h *Handshakes) storeIsOpening(r *wire.Request, users []string) bool {
	wait := int64(h.store.OpenWait)
	if len(r.GroupPositions) > 0 {
		wait *= resumePatience
	}
	overdue := h.storeAwaited != 0 && h.loop.Now()-h.storeAwaited >= wait
	unknown := func(user string) bool { return !h.store.Inbox.FollowsKnown(user) }
	if h.store.Inbox == nil || overdue || !slices.ContainsFunc(users, unknown) || !h.store.Exists() {
		return false
	}
	h.storeAwaited = cmp.Or(h.storeAwaited, h.loop.Now())
	return wait > 0
}

func (h *Handshakes) prepared(to push.Handle) {
	h.awaitingStore--
	if c := h.conns.At(to); c != nil && c.State() == conn.StateHandshake && !c.Is(conn.FlagDead) {
		h.conns.UpdateClock()
		h.waiting[to.Slot()].state = storeReady
		h.reparse(to.Slot(), c)
	}
}
