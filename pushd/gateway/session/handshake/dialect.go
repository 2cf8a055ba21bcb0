package handshake

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// admitDialect turns a request that the dialect has claimed into a session without a user.
func (h *Handshakes) admitDialect(slot uint32, r *wire.Request) {
	terms, refusal := h.access.Dialect.Admit(r)
	if refusal != nil {
		if terms.App != "" {
			h.out.SetRefusedApp(slot, terms.App)
		}
		h.reject(slot, push.CloseAuth, refusal, r)
		return
	}
	if h.appFull(slot, r, terms.App+":") {
		return
	}
	c := h.switchToDialect(slot)
	if h.isTestLogin(r) {
		c.Set(conn.FlagCheckUser)
	}
	h.members.PermitDialect(slot)
	if terms.Deadline > 0 {
		c.SetExpiry(h.conns.Deadline(time.Now().Add(terms.Deadline)))
		h.conns.Due(slot, conn.DueHandshake, time.Duration(h.conns.TTLMS(c))*time.Millisecond+h.loop.TickEvery())
	}
	h.conns.EnterApp(c, terms.App+":")
	h.conns.SetState(slot, conn.StateOpen)
	h.conns.CountConnect(slot, c)
	h.out.QueueControl(slot, c.Protocol().Control(h.response(c, r), "", "", h.access.Dialect.Greeting(h.conns.DialectID(slot, c))))
	if h.tee.Active() {
		h.tee.Sample(slot, c, []string{h.conns.GuestName(slot, c)}, 0)
	}
}

// isTestLogin reports whether a request of the dialect has the token of a check, so that it is no real client's.
func (h *Handshakes) isTestLogin(r *wire.Request) bool {
	if r.Token == "" || h.access.Verifier == nil {
		return false
	}
	_, err := h.access.Verifier.Verify(r.Token, 0)
	return err == nil
}

// rejectDialect completes the handshake before it refuses, because the dialect's clients learn from the close code
// whether to come back.
func (h *Handshakes) rejectDialect(slot uint32, r *wire.Request, e protocol.Rejected) {
	c := h.switchToDialect(slot)
	h.out.Control(slot, c, c.Protocol().Encode(c.Protocol().Hello(h.conns.Scratch(), r), e))
	h.out.End(slot, output.Answered, e.Reason, e.Code+": "+e.Message)
}

func (h *Handshakes) switchToDialect(slot uint32) *conn.Conn {
	c := h.conns.Conn(slot)
	h.conns.SetProto(c, push.ProtoWS)
	c.Queue.Dialect = true
	c.Clear(conn.FlagKeep)
	return c
}
