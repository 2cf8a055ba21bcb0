package handshake

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
)

// welcome turns a request into a session.
func (h *Handshakes) welcome(slot uint32, r *wire.Request, id auth.Identity) {
	c := &h.Conns[slot]
	c.Proto = r.Proto
	h.members.Permit(slot, c, id)
	claimed := len(id.Groups)
	for _, u := range id.Users {
		id.Groups = append(id.Groups, h.Router.Orders.Groups(u)...)
	}
	groups := slices.Clip(id.Groups)
	for _, u := range id.Users {
		groups = append(groups, h.mail.Follows(u)...)
	}
	for _, s := range r.Subscriptions {
		groups = append(groups, s.Group)
	}
	var resume *router.Resume
	last := mailbox.OwnPosition(r.Last, id.Users[0])
	if r.Resume && len(id.Users) == 1 {
		c.Set(conn.FlagResume) // a position is of one user; with several it would not say whose
		resume = h.resumption(last)
		resume.Ask = r.Last != "" // another user's position gets a gap
		resume.Groups, resume.Poll = h.unlogged(groups, r.Subscriptions), c.Protocol().Polled
	} else if r.Last != "" {
		defer func() { h.out.Event(slot, c, protocol.Gap{After: r.Last}) }()
	}
	c.Clear(conn.FlagKeep)
	if r.KeepAlive && c.Protocol().Polled {
		c.Set(conn.FlagKeep)
	}
	if r.TextPing {
		c.Set(conn.FlagTextPing)
	}
	c.ReadLeft, c.ReadAt = uint16(h.Knobs.ReadRate.Get()), h.NowMS
	h.heartbeat.Offer(slot, c, r.Network)
	r.RetryMS = h.Knobs.RetryMS()
	h.EnterApp(c, id.Users[0])
	h.Totals.Open[push.ProtoNone]--
	h.Totals.Open[r.Proto]++
	h.SetState(slot, conn.StateOpen)
	if h.Tracer.Active() {
		h.trace.Opened(slot, c, id.Users)
	}
	if err := h.members.LoginAll(slot, c, id.Users, resume); err != nil {
		h.greet(slot, c, r, "", []bool{}) // the client keeps the position that it has
		h.out.End(slot, output.Graceful, whyRefused(err), err.Error())
		return
	}
	whole := resume == nil || h.mail.Resume(slot, c, id.Users[0], last, len(id.Groups)+len(r.Subscriptions) > 0, !r.NoAck)
	unbound := h.members.BindAll(slot, c, id.Groups, func(i int) router.Origin {
		if i < claimed {
			return router.ByToken
		}
		return router.ByBackEnd
	})
	subscribed, refused := h.members.SubscribeAll(slot, c, r.Subscriptions)
	unbound = cmp.Or(unbound, refused)
	if away := h.cameFrom(last, id.Users[0], resume); away != nil {
		c.Pos, away.Torn = resume.Pos, !whole
		h.greet(slot, c, r, r.Last, subscribed) // it stays good until one of this node follows
		if len(r.Subscriptions) > 0 {
			h.out.Announce(slot, nil, groups)
		}
		h.ask(slot, away)
	} else {
		if resume != nil && resume.Ask && (!whole || h.Router.Unheard(resume, h.timeoutMS(slot, c))) {
			h.Router.Tear(h.Handle(slot), c.Users, resume) // what goes to many is held only if it is stored
		}
		h.greet(slot, c, r, h.startOf(slot, c, resume), subscribed)
		h.replay(slot, c, r.Last, resume)
		h.out.Announce(slot, id.Users, groups)
	}
	if unbound != nil {
		h.out.Event(slot, c, protocol.Refused{Code: "group", Message: unbound.Error()})
	}
	if c.Protocol().Polled {
		h.Due(slot, conn.DuePoll, r.Poll)
	}
	h.heartbeat.WatchSilence(c)
	h.tee.Sample(slot, c, id.Users, id.Groups, r.Poll)
	h.MarkDirty(slot)
}

// unlogged returns the groups for which a client gets a gap if they had a message while it was away.
// Join and leave frames are not replayed, so a presence group is always among them.
func (h *Handshakes) unlogged(groups []string, subscriptions []wire.Subscription) []string {
	if len(subscriptions) == 0 {
		return groups
	}
	return slices.DeleteFunc(slices.Clone(groups), func(group string) bool {
		return !h.Router.Presence.Watches(group) &&
			slices.ContainsFunc(subscriptions, func(s wire.Subscription) bool { return s.Group == group && s.Position != "" })
	})
}

// greet queues the response head and the hello frame, after the users were
// logged in: whoever has seen the hello can be reached.
func (h *Handshakes) greet(slot uint32, c *conn.Conn, r *wire.Request, pos string, subscribed []bool) {
	hello := protocol.Hello{Conn: h.Handle(slot).String(), Epoch: h.Epoch, Heartbeat: h.Interval(slot, c), TTLMS: h.TTLMS(c), RetryMS: r.RetryMS, Pos: pos}
	if len(r.Subscriptions) > 0 {
		hello.Subscribed = subscribed
	}
	h.out.QueueControl(slot, c, c.Protocol().Encode(h.response(c, r), hello))
}

// response returns the head of the response that opens a connection, in the scratch buffer.
func (h *Handshakes) response(c *conn.Conn, r *wire.Request) []byte {
	head := c.Protocol().Hello(h.Scratch[:0], r)
	if c.WS.Deflate() {
		return ws.AcceptDeflate(head)
	}
	return head
}

// startOf is the position of a hello. Where there is a gap, that tells it: a hello with one could
// be all that arrives.
func (h *Handshakes) startOf(slot uint32, c *conn.Conn, resume *router.Resume) string {
	if resume == nil || resume.Gap {
		return ""
	}
	return h.placed(slot, c, resume.From())
}

// placed is a position in the ring of the user, and in its inbox what the client has.
func (h *Handshakes) placed(slot uint32, c *conn.Conn, n uint32) string {
	if h.mail.SetReplayPos(slot, c, n) {
		return h.mail.PlaceOf(slot, c)
	}
	return h.Position(n)
}

// resumption asks for what came after the client's last position, if it told
// one.
func (h *Handshakes) resumption(last string) *router.Resume {
	q := &router.Resume{Ask: last != ""}
	if p, ok := wire.ParsePos(last); ok && p.Epoch == h.Epoch {
		q.Epoch, q.After = true, p.N
	}
	return q
}

// timeoutMS is how long a connection like this one may be dead before its heartbeat fails.
func (h *Handshakes) timeoutMS(slot uint32, c *conn.Conn) uint32 {
	longer := time.Duration(0)
	if h.Paces[slot] != 0 {
		longer = h.Longer(c.Proto, conn.PaceSteps)
	}
	return uint32((h.Knobs.Timeout[c.Proto].Get() + longer).Milliseconds())
}

// replay offers what a resumable client missed after its last position.
func (h *Handshakes) replay(slot uint32, c *conn.Conn, last string, resume *router.Resume) {
	if resume == nil {
		return
	}
	if resume.Gap {
		h.out.Event(slot, c, protocol.Gap{After: last, Pos: h.placed(slot, c, resume.From())})
	}
	h.out.Feed(slot, c, resume)
}

// whyRefused is the reason for a login that the register refuses. What passes by
// itself must not tell the client to stay away.
func whyRefused(err error) push.CloseReason {
	switch {
	case errors.Is(err, router.ErrSessions):
		return push.CloseSessions
	case errors.Is(err, router.ErrFull):
		return push.CloseMaxConns
	case errors.Is(err, router.ErrBarred):
		return push.CloseKicked
	}
	return push.CloseAuth
}
