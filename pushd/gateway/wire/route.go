package wire

import (
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Route is a further set of paths on the client listener, for WebSocket only.
type Route interface {
	// Claims reports whether a path belongs to the route.
	Claims(path string) bool
	// Subprotocol is selected if a client offers it.
	Subprotocol() string
}

// readClaimed sets Request.Claimed only for a valid handshake; other requests get an HTTP error.
func readClaimed(h *requestHead, route Route) (*Request, *HTTPError) {
	r := &Request{Proto: push.ProtoWS, Host: h.host, Origin: h.fields.get("Origin"), head: h.method == http.MethodHead}
	switch {
	case h.method != http.MethodGet || h.major < 1 || h.major == 1 && h.minor < 1 || h.host == "":
		return r, bad("upgrade", "this path accepts only WebSocket handshakes: send GET with HTTP/1.1 and a Host header")
	case h.length != 0:
		return r, bad("body", "the request has a body: send the WebSocket handshake without one")
	}
	if e := readUpgrade(r, h.fields); e != nil {
		return r, e
	}
	if r.Claimed, r.WSProtocol = h.url(), ""; hasExact(h.fields, route.Subprotocol()) {
		r.WSProtocol = route.Subprotocol()
	}
	r.Client = clientOfQuery(r.Claimed.Query())
	if token := bearer(h.fields.get("Authorization")); strings.HasPrefix(token, push.CheckTokenPrefix) {
		r.Token = token
	}
	return r, nil
}
