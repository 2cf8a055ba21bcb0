package handshake

import (
	"net/http"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

var (
	proxiedWithoutAuth = &wire.HTTPError{Status: http.StatusForbidden, Code: "proxied",
		Message: "the request came through a proxy, but the node does not authenticate its clients: start pushd with --auth jwt"}
	plainClient = &wire.HTTPError{Status: http.StatusForbidden, Code: "tls_required",
		Message: "this node serves other machines only over TLS: use https:// or wss://, or ask the operator to list this address in proxy_trusted or the knob conns.allow_plain"}
	plainToken = &wire.HTTPError{Status: http.StatusForbidden, Code: plainClient.Code,
		Message: "this node accepts API tokens from other machines only over TLS: use https:// and replace the token, or ask the operator to list this address in proxy_trusted or the knob conns.allow_plain"}
)

// needsTLS reports whether a connection is exposed although the node can serve it over TLS. A node that waits for its
// first certificate cannot.
func (h *Handshakes) needsTLS(slot uint32, c *conn.Conn) bool {
	return h.conns.TLSConns.HasCertificate() && h.exposed(slot, c)
}

// exposed reports whether a connection crosses a network without TLS, and without the operator's consent.
func (h *Handshakes) exposed(slot uint32, c *conn.Conn) bool {
	peer := h.conns.PeerOf(c)
	if h.conns.TLSConns.Has(slot) || peer.Port() == 0 || h.networks.AllowsPlain(peer.Addr()) { // for port 0 see forwarded
		return false
	}
	return !h.networks.AllowsPlain(c.SocketPeer()) // a PROXY header replaces the peer
}
