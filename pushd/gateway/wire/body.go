package wire

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// Proxies limit a URL to about 8 KiB, which holds some twenty subscription tokens. So a request with ?body=1 continues
// the parameters of its groups in the body of a POST, or in the first message of a WebSocket.

// BodyMax limits the bytes of those parameters.
const BodyMax = 1 << 20

// announcesBody reports whether a request has ?body=1.
func announcesBody(h *requestHead) bool {
	if h.path != Path || !strings.Contains(h.query, "body=1") {
		return false
	}
	query, _ := url.ParseQuery(h.query) // returns the valid parameters in any case
	return query.Get("body") == "1"
}

// expectBody notes how the body of a request with ?body=1 will arrive.
func expectBody(r *Request, h *requestHead) *HTTPError {
	isPost := h.method == http.MethodPost
	switch {
	case isPost == (r.Proto == push.ProtoWS) || isPost && h.length <= 0:
		return bad("body", "?body=1 needs a WebSocket, or a POST request with a body and Content-Length")
	case h.length > BodyMax:
		return bad("body", fmt.Sprintf("the body is larger than %d bytes: subscribe to fewer groups", BodyMax))
	}
	r.HasBody = true
	r.BodyLen = int(h.length)
	r.query = h.query
	return nil
}

// ReadBody completes a request with HasBody. It ignores the parameters in the body that do not concern groups.
func (r *Request) ReadBody(body []byte) *HTTPError {
	q, e := parseQuery(r.query + "&" + string(body))
	if e != nil {
		return e
	}
	return readGroups(r, q)
}
