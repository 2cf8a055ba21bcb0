package handshake

import (
	"net/http"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

var foreignCookie = &wire.HTTPError{Status: http.StatusForbidden, Code: "cross_origin",
	Message: "a token in a cookie is accepted only from a web page with an allowed origin: list the origin in pushd --cors-allow-origins"}

// useCookie takes the token from the configured cookie, unless the request has its own token. A browser adds the
// cookie for any page, so the origin is what proves that the application makes the request.
func (h *Handshakes) useCookie(r *wire.Request) *wire.HTTPError {
	if h.node.TokenCookie == "" || r.Token != "" {
		return nil
	}
	token := r.Cookie(h.node.TokenCookie)
	if token != "" && !slices.ContainsFunc(r.PageOrigins(), h.node.AllowOrigins.Names) {
		return foreignCookie
	}
	r.Token = token
	r.FromCookie = token != ""
	return nil
}
