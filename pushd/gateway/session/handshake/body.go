package handshake

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
)

// Body describes the body of a request with ?body=1, which the caller of Request collects. It is zero without one.
type Body struct {
	Start int // the length of the request's head
	Len   int // 0 for the first message of a WebSocket, whose length is not known
}

// Complete reports whether the collected bytes are the whole body.
func (b Body) Complete(collected []byte) bool { return len(collected) >= max(1, b.Len) }

// upgradeEarly completes a WebSocket's upgrade before its login, because only then can the client send its body.
func (h *Handshakes) upgradeEarly(slot uint32, r *wire.Request, head []byte) {
	if c := h.conns.Conn(slot); !h.upgraded[slot] {
		h.upgraded[slot] = true
		h.negotiateDeflate(c, r, head)
		response := ws.Codec{}.Hello(h.conns.Scratch(), r)
		if c.Is(conn.FlagDeflate) {
			response = ws.AcceptDeflate(response)
		}
		h.out.Control(slot, c, response)
	}
	r.Upgraded = true
}

// upgradesEarly reports whether a request gets upgradeEarly as soon as its head is complete.
func upgradesEarly(r *wire.Request) bool { return r.HasBody && r.Proto == push.ProtoWS }

// negotiateDeflate decides whether a WebSocket is compressed.
func (h *Handshakes) negotiateDeflate(c *conn.Conn, r *wire.Request, head []byte) {
	if r.WSKey == "" || r.Upgraded || !wire.OffersDeflate(head) {
		return
	}
	c.Set(conn.FlagOffersDeflate)
	if h.node.Knobs.Deflate.Get() {
		c.Set(conn.FlagDeflate)
	}
}
