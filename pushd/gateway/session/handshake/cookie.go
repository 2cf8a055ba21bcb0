package handshake

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// useCookie takes the token from the configured cookie, unless the request has its own token. A browser adds the
// cookie for any page, so the origin is what proves that the application makes the request.
func (h *Handshakes) useCookie(r *wire.Request) *wire.HTTPError {
	if h.logins.TokenCookie == "" || r.Token != "" {
		return nil
	}
	token := r.Cookie(h.logins.TokenCookie)
	if token == "" {
		return &wire.HTTPError{Status: http.StatusUnauthorized, Code: string(auth.CodeMalformed),
			Message: fmt.Sprintf("no token: the cookie %q is missing or empty: log in, or check the cookie's Domain, Path and SameSite", h.logins.TokenCookie)}
	}
	if !slices.ContainsFunc(r.PageOrigins(), h.logins.AllowOrigins.Names) {
		return &wire.HTTPError{Status: http.StatusForbidden, Code: foreignPage.Code, Message: "the token cookie is refused, because " + whyForeign(r)}
	}
	r.Token = token
	r.FromCookie = true
	return nil
}

// whyForeign explains why a request does not prove an allowed origin.
func whyForeign(r *wire.Request) string {
	switch {
	case r.Origin != "":
		return fmt.Sprintf("the origin %.100q is not allowed: list it in pushfleetd --cors-allow-origins, where * does not count for cookies", r.Origin)
	case len(r.PageOrigins()) > 0:
		return fmt.Sprintf("the Host header %.100q is not the host of an origin in pushfleetd --cors-allow-origins: "+
			"have the proxy pass on the page's Host (nginx: proxy_set_header Host $http_host), or list the page's origin", r.Host)
	}
	return "the request has neither Origin nor Sec-Fetch-Site: same-origin: serve the page over HTTPS, or send an Origin that pushfleetd --cors-allow-origins lists"
}
