package handshake

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// admitDialect turns a request that the dialect has claimed into a session without a user.
func (h *Handshakes) admitDialect(slot uint32, r *wire.Request) {
	terms, refusal := h.Dialect.Admit(r)
	if refusal != nil {
		h.Reject(slot, push.CloseAuth, refusal, r)
		return
	}
	if h.appFull(slot, r, terms.App+":") {
		return
	}
	c := h.switchToDialect(slot)
	if terms.Deadline > 0 {
		c.SetExpiry(h.Deadline(time.Now().Add(terms.Deadline)))
	}
	c.ReadLeft, c.ReadAt = uint16(h.Knobs.ReadRate.Get()), h.NowMS
	h.EnterApp(c, terms.App+":")
	h.SetState(slot, conn.StateOpen)
	h.out.QueueControl(slot, c, c.Protocol().Control(h.response(c, r), "", "", h.Dialect.Greeting(h.DialectID(slot, c))))
	if h.tee.Now.Run != 0 {
		h.tee.Sample(slot, c, []string{h.GuestName(slot, c)}, nil, 0)
	}
}

// rejectDialect completes the handshake before it refuses, because the dialect's clients learn from the close code
// whether to come back.
func (h *Handshakes) rejectDialect(slot uint32, r *wire.Request, e protocol.Rejected) {
	c := h.switchToDialect(slot)
	h.out.Control(slot, c, c.Protocol().Encode(c.Protocol().Hello(h.Scratch[:0], r), e))
	h.out.End(slot, output.Answered, e.Reason, e.Code+": "+e.Message)
}

func (h *Handshakes) switchToDialect(slot uint32) *conn.Conn {
	c := &h.Conns[slot]
	c.Proto, c.Queue.Dialect = push.ProtoWS, true
	c.Clear(conn.FlagKeep)
	h.Totals.Open[push.ProtoNone]--
	h.Totals.Open[c.Proto]++
	return c
}
