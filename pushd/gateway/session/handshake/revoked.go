package handshake

import (
	"net/http"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

var copyingRevocations = &wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "busy", RetryAfter: 1,
	Message: "this node has yet to copy the revocations from its fleet: try again, or connect to another node"}

// rejectBehind refuses a login on a node that cannot tell whether it is revoked, and reports whether it did.
func (h *Handshakes) rejectBehind(slot uint32, r *wire.Request) bool {
	behind := h.logins.Behind != nil && h.logins.Behind()
	if behind {
		h.reject(slot, push.CloseBusy, copyingRevocations, r)
	}
	return behind
}

// rejectRevoked refuses a login that a back end has revoked, and reports whether it did. A revoked token counts as
// expired, because that code makes every client fetch a new token.
func (h *Handshakes) rejectRevoked(slot uint32, r *wire.Request, id auth.Identity) bool {
	for _, user := range id.Users {
		switch err := h.node.Router.Revocations.Check(user, id.Login, id.Issued); err {
		case nil:
			continue
		case revocation.ErrRevoked:
			h.reject(slot, push.CloseExpired, &wire.HTTPError{Status: http.StatusUnauthorized, Code: string(auth.CodeExpired), Message: err.Error()}, r)
		default:
			h.reject(slot, push.CloseKicked, &wire.HTTPError{Status: http.StatusForbidden, Code: "barred", Message: err.Error()}, r)
		}
		return true
	}
	return false
}

// reportLostGroups sends a gap for each group that an earlier token had assigned, and that a back end has taken away.
// The response to a subscription has its own reason.
func (h *Handshakes) reportLostGroups(slot uint32, c *conn.Conn, r *wire.Request) {
	for group := range r.GroupPositions {
		subscribes := func(s wire.Subscription) bool { return s.Group == group }
		if group != "" && !h.members.In(c, group) && !slices.ContainsFunc(r.Subscriptions, subscribes) && h.members.HasLost(slot, group) {
			h.positions.Removed(slot, c, group)
		}
	}
}
