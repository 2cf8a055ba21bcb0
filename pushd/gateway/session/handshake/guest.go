package handshake

import (
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

var noGuests = &wire.HTTPError{Status: http.StatusForbidden, Code: "forbidden",
	Message: "this node has no public groups for guests: connect with a token, or set the knob groups.public"}

// admitGuest opens a session without a user.
func (h *Handshakes) admitGuest(slot uint32, c *conn.Conn, r *wire.Request) {
	switch {
	case !h.node.RouterKnobs.Policies.AnyPublic():
		h.reject(slot, push.CloseAuth, noGuests, r)
	case r.Dispatch:
		h.dispatch(slot, r, h.conns.GuestName(slot, c))
	default:
		c.Set(conn.FlagGuest)
		h.welcome(slot, r, auth.Identity{})
	}
}
