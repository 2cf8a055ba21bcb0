package handshake

import (
	"bytes"
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

var tooManyRequests = &wire.HTTPError{Status: http.StatusServiceUnavailable, Code: "busy", RetryAfter: 1,
	Message: "too many API requests are running on the client port: retry, or raise the knob conns.buffer_bytes_max"}

// isForAPI reports whether the bridge claims a request that is not a client's. r may be nil.
func (h *Handshakes) isForAPI(r *wire.Request) bool {
	return h.bridge != nil && r != nil && r.RefusedPath != "" && h.bridge.Claims(r.RefusedPath)
}

// relayRequest passes all input to the API, unless the client's address is refused. input starts with head.
func (h *Handshakes) relayRequest(slot uint32, r *wire.Request, head, input []byte) {
	c := h.conns.Conn(slot)
	h.forwarded(slot, head)
	switch {
	case h.networks.Denied(h.conns.PeerOf(c).Addr()):
		h.reject(slot, push.CloseDenied, deniedAddress, r)
	case strings.HasPrefix(r.RefusedPath, "/v1/") && h.exposed(slot, c):
		h.reject(slot, push.CloseAuth, plainToken, r)
	case strings.Contains(r.RefusedPath, "/apps/") && h.needsTLS(slot, c): // a signature reveals no secret
		h.reject(slot, push.CloseAuth, plainClient, r)
	case h.rejectBehind(slot, r), h.crowded(slot, r):
	default:
		begun := h.relay.Begin(slot, c, bytes.TrimPrefix(input, []byte("\r\n")))
		if !begun {
			h.reject(slot, push.CloseMemory, tooManyRequests, nil)
		}
	}
}
