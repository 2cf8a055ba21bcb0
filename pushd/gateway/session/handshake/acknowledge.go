package handshake

import (
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// ackWaitMax is how long an acknowledgement waits for a node that is behind in the store.
const ackWaitMax = 2 * time.Second

var (
	badAckPosition = &wire.HTTPError{Status: http.StatusBadRequest, Code: "bad_last",
		Message: "?ack=only needs a position of this user: send the pos of a received frame as ?last="}
	storeBehind = &wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "busy", RetryAfter: 1,
		Message: "the node has not read the store up to this position: send the acknowledgement again"}
)

// acknowledge handles ?ack=only, which logs no user in.
func (h *Handshakes) acknowledge(slot uint32, r *wire.Request, id auth.Identity) loginState {
	user := id.Users[0]
	position, valid := wire.ParsePos(r.Last)
	if !valid || position.Foreign(wire.OwnerOf(store.Hash([]byte(user)))) {
		return h.answerAck(slot, wire.AppendHTTPError(h.conns.Scratch(), badAckPosition, r))
	}
	done := h.positions.Stored().AckWithoutSession(slot, user, position)
	if done {
		return h.answerAck(slot, wire.AppendJSON(h.conns.Scratch(), r, []byte(`{"type":"ok"}`+"\n")))
	}
	if w := h.waiting[slot]; w != nil && time.Duration(h.conns.NowMS-w.since)*time.Millisecond >= ackWaitMax {
		return h.answerAck(slot, wire.AppendHTTPError(h.conns.Scratch(), storeBehind, r))
	}
	return h.wait(slot, r, awaitingPosition, id)
}

func (h *Handshakes) answerAck(slot uint32, response []byte) loginState {
	h.out.Control(slot, h.conns.Conn(slot), response)
	h.out.End(slot, output.Answered, push.CloseClient, "acknowledgement")
	return finished
}
