package handshake

import (
	"cmp"
	"errors"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
)

// welcome turns a request into a session.
func (h *Handshakes) welcome(slot uint32, r *wire.Request, id auth.Identity) {
	c := h.conns.Conn(slot)
	h.conns.SetProto(c, r.Proto)
	if c.Is(conn.FlagKeep) { // the socket was idle until this request
		h.conns.ResetAge(c)
	}
	if strings.HasPrefix(cmp.Or(id.Users...), pushdapi.CheckUserPrefix) {
		c.Set(conn.FlagCheckUser)
	}
	h.members.Permit(slot, c, id)
	claimed := len(id.Groups)
	for _, u := range id.Users {
		id.Groups = append(id.Groups, h.node.Router.Revocations.Groups(u)...)
	}
	start := h.positions.Begin(slot, r, id.Users, id.Groups)
	defer start.End()
	c.Clear(conn.FlagKeep)
	if r.KeepAlive && c.Protocol().Polled {
		c.Set(conn.FlagKeep)
	}
	if r.TextPing {
		c.Set(conn.FlagTextPing)
	}
	h.heartbeat.Offer(slot, c, r.Network)
	r.RetryMS = h.node.Knobs.RetryMS()
	h.conns.EnterApp(c, cmp.Or(id.Users...))
	h.conns.SetState(slot, conn.StateOpen)
	if h.trace.Active() {
		h.trace.Opened(slot, c, id.Users)
	}
	if err := h.members.LoginAll(slot, c, id.Users, start.Resume()); err != nil {
		h.countRefusal(slot, whyRefused(err), &wire.HTTPError{Code: whyRefused(err).String(), Message: err.Error()}, r)
		h.out.QueueControl(slot, h.respond(slot, c, r, "", nil)("")) // the client keeps the position that it has
		h.out.End(slot, output.Graceful, whyRefused(err), err.Error())
		return
	}
	start.LoggedIn()
	h.conns.CountConnect(slot, c)
	sample := h.conns.CountArrival(slot, c, r)
	unbound := h.members.BindAll(slot, c, id.Groups, func(i int) router.Origin {
		if i < claimed {
			return router.ByToken
		}
		return router.ByBackEnd
	})
	codes, refused := h.members.SubscribeAll(slot, c, r.Subscriptions)
	start.Finish(h.respond(slot, c, r, sample, codes))
	h.reportLostGroups(slot, c, r)
	if unbound != nil {
		h.out.Event(slot, c, protocol.Refused{Code: "group", Message: unbound.Error()})
	} else if refused != nil {
		h.out.Event(slot, c, protocol.Refused{Code: "group", Message: refused.Error(), Reason: cmp.Or(codes...)})
	}
	if c.Protocol().Polled {
		h.conns.Due(slot, conn.DuePoll, r.Poll)
	}
	h.heartbeat.WatchSilence(c)
	h.tee.Sample(slot, c, id.Users, r.Poll)
	h.conns.MarkDirty(slot)
	if r.History {
		h.readHistory(slot, c, r)
	}
}

// readHistory executes ?history= as a command with the ref 1. The response ends with the result, so that it also
// passes a proxy that buffers streams.
func (h *Handshakes) readHistory(slot uint32, c *conn.Conn, r *wire.Request) {
	cmd := protocol.Command{Ref: []byte("1"), Group: r.Subscriptions[0].Group, Page: r.HistoryPage, Resume: r.HistoryResume}
	code, err := h.members.History(slot, c, &cmd)
	h.conns.CountResult(slot, c, pushdapi.RequestCommand, code, err)
	if err != nil {
		h.out.Event(slot, c, protocol.Refused{Ref: cmd.Ref, Code: code, Message: err.Error()})
		h.out.End(slot, output.Graceful, push.ClosePollDone, "")
	}
}

// respond queues the response head, and returns the function that encodes the hello frame with a position. The users
// must be logged in: whoever has seen the hello can be reached.
func (h *Handshakes) respond(slot uint32, c *conn.Conn, r *wire.Request, sample string, codes []string) func(pos string) []byte {
	hello := protocol.Hello{Conn: h.conns.Handle(slot).String(), Epoch: h.node.Epoch, Heartbeat: h.heartbeat.Interval(slot, c), TTLMS: h.conns.TTLMS(c), RetryMS: r.RetryMS}
	hello.Sample = sample
	hello.Incomplete = h.positions.Stored().Incomplete(slot, c)
	hello.AllPositions = c.Is(conn.FlagAllPositions)
	if len(r.Subscriptions) > 0 {
		hello.Subscribed = make([]bool, len(codes))
		hello.Refused = map[string][]int{}
	}
	for i, code := range codes {
		hello.Subscribed[i] = code == ""
		if code != "" && r.Reasons {
			hello.Refused[code] = append(hello.Refused[code], i)
		}
	}
	if r.FromCookie && c.Users != 0 {
		users := h.conns.Users(slot)
		hello.User = users[len(users)-1] // the first login
	}
	h.out.QueueControl(slot, h.response(c, r))
	return func(pos string) []byte {
		hello.Pos = pos
		return c.Protocol().Encode(h.conns.Scratch(), hello)
	}
}

// response returns the head of the response that opens a connection, in the scratch buffer.
func (h *Handshakes) response(c *conn.Conn, r *wire.Request) []byte {
	head := c.Protocol().Hello(h.conns.Scratch(), r)
	if c.Is(conn.FlagDeflate) && !r.Upgraded {
		return ws.AcceptDeflate(head)
	}
	return head
}

// whyRefused is the reason for a login that the register refuses. What passes by
// itself must not tell the client to stay away.
func whyRefused(err error) push.CloseReason {
	switch {
	case errors.Is(err, router.ErrSessions):
		return push.CloseSessions
	case errors.Is(err, router.ErrFull), errors.Is(err, router.ErrGroups):
		return push.CloseMaxConns
	case errors.Is(err, revocation.ErrBarred), errors.Is(err, revocation.ErrLoginEnded):
		return push.CloseKicked
	case errors.Is(err, revocation.ErrRevoked):
		return push.CloseExpired
	}
	return push.CloseAuth
}
