package wire

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// The paths of the client listener.
const (
	Path         = "/connect"
	PathDispatch = "/v1/dispatch"
)

// Request is what a client asks for when it connects.
type Request struct {
	Proto  push.Proto // ProtoNone only when Preflight or IsReport is set
	Users  []string   // ?user=, each once, in the order given; at most NamesMax
	Groups []string   // ?group=, likewise
	Token  string     // from Authorization, ?token= or a subprotocol, in this order
	Last   string     // newest of Last-Event-ID, ?lastEventId= and ?last=; not yet parsed, at most LastMax bytes
	Guest  bool       // ?guest=1 without a token
	NoAck  bool       // ?ack=0: Last says where to resume, but acknowledges no stored message
	Resume bool       // frames carry positions; always on SSE and poll
	Poll   time.Duration

	LostOnly      bool       // ?gaps=lost: missed join and leave frames, and new subscriptions, cause no gap
	Joining       bool       // ?joining=1: no subscription relies on Last for its stored messages
	History       bool       // ?history=: the stream ends with a page of the history of its only subscription
	HistoryPage   store.Page // that page
	HistoryResume bool       // ?history_resume=1
	NoTries       bool       // ?tries=0: deliveries do not count towards inbox.tries_max
	Reasons       bool       // ?reasons=1: the hello says why subscriptions were refused
	FromCookie    bool       // the session has taken Token from a cookie

	Subscriptions []Subscription // ?subscribe=, each group once; at most SubscriptionsMax

	HasBody bool // ?body=1: the request is complete only after ReadBody
	BodyLen int  // of a POST with HasBody

	// GroupPositions has the values of ?gpos=GROUP@GPOS by group. The empty name stands for broadcasts. If it is not nil,
	// the client wants positions for broadcasts and for all groups of the connection.
	GroupPositions map[string]string
	// AckOnly is set by ?ack=only: the request acknowledges Last, and opens no session.
	AckOnly bool

	// Claimed is the URL of a request that a Route has claimed, and otherwise nil. Such a request is a WebSocket
	// handshake whose query and credentials are left to the route, apart from the token of a test login.
	Claimed *url.URL

	// RefusedPath is the path of a well-formed request that is not a valid request of a client, and otherwise empty.
	RefusedPath string

	// IsReport says that the request only carries Report, the input of ParseReport.
	IsReport bool
	Report   []byte
	Reports  bool // ?reports=1: the client reports its failures

	Receipts bool          // ?waited= is present: the client sends receipts
	Waited   time.Duration // ?waited=MS: for how long the client has tried to connect
	Page     string        // ?page=: the same for all clients that one page has created
	Samples  bool          // ?samples=1: the client has a reportUrl

	Dispatch bool         // it only asks where to connect
	Region   string       // ?region=, for that
	Network  push.Network // ?network=; none for a poll
	Client   string       // NAME/VERSION of the client program, or empty

	WSKey      string // Sec-WebSocket-Key
	WSProtocol string // Subprotocol if the client offered it, else empty

	Origin    string
	Host      string
	KeepAlive bool // the client will read another response on this connection
	Preflight bool // a CORS preflight: answer with AppendPreflight and close
	TextPing  bool // WebSocket and SSE: a ping is a control frame too, for pages see no others
	Tee       bool // ?tee=1 or Push-Tee: 1: it mirrors a client of another node; a shadow takes no others

	// AllowOrigin is set by the session, from its own configuration or from
	// Origin. Hello and AppendPreflight write it as Access-Control-Allow-Origin.
	AllowOrigin string

	// RetryMS is set by the session too: how long to wait when the line breaks; 0 says nothing.
	RetryMS int64

	// Upgraded is set by the session too: it has sent the head of the response to a WebSocket with HasBody.
	Upgraded bool

	query        string   // with HasBody
	askedHeaders string   // that the page of a preflight wants to send
	head         bool     // HEAD: the answer has no body
	authorized   bool     // the token is in a header
	cookies      []string // the Cookie headers
	sameOrigin   bool     // a browser says that the page has the origin of the request
	crossSite    bool     // a browser says that a page of another site asks
}

// SeesCloseOnly tells whether the client is a page with a WebSocket: it is not
// told the status that refuses an upgrade, but the code of a Close frame. A page
// cannot send its token in a header; who does reads the status.
func (r *Request) SeesCloseOnly() bool { return r.Upgraded || r.WSProtocol != "" && !r.authorized }

// ParseRequest reads one HTTP/1.1 request head from the start of b. The
// caller's buffer bounds the head's size. It returns n = 0 and no error while
// the head is not complete; otherwise n is the number of bytes consumed and
// err, if not nil, is a *HTTPError. One empty line before the request is
// skipped (RFC 9112 section 2.2). b is neither kept nor changed. Beside an
// error r holds what was read of the request, or is nil.
func ParseRequest(b []byte, routes ...Route) (r *Request, n int, err error) {
	lead := 0
	if bytes.HasPrefix(b, []byte("\r\n")) {
		lead = 2
	}
	head := b[lead:]
	if e := checkStart(head); e != nil {
		return nil, len(b), e
	}
	end := bytes.Index(head, []byte(headEnd))
	if end < 0 {
		return nil, 0, nil
	}
	head, body := head[:end+len(headEnd)], head[end+len(headEnd):]
	n = lead + len(head)
	var room [commonFields]field
	h, e := parseHead(head, room[:0])
	if e != nil {
		return nil, n, e
	}
	if isReport(&h) {
		if r = readReport(&h, body); r == nil {
			return nil, 0, nil
		}
		return r, n + len(r.Report), nil
	}
	r, e = readRequest(&h, routes)
	if e != nil {
		r.RefusedPath = h.path
	}
	if r.Client == "" {
		r.Client = clientOfAgent(h.fields.get("User-Agent"))
	}
	if e == nil && h.chunked { // an HTTP/2 client in front ended the request by an empty frame
		switch {
		case bytes.HasPrefix(body, []byte(LastChunk)):
			n += len(LastChunk)
		case strings.HasPrefix(LastChunk, string(body)):
			return nil, 0, nil
		default:
			n, e = len(b), hasBody()
		}
	}
	if e != nil {
		return r, n, e
	}
	return r, n, nil
}

func readRequest(h *requestHead, routes []Route) (*Request, *HTTPError) {
	for _, route := range routes {
		if route != nil && route.Claims(h.path) {
			return readClaimed(h, route)
		}
	}
	r := &Request{
		Host:       h.host,
		Origin:     h.fields.get("Origin"),
		KeepAlive:  !hasToken(h.fields, "Connection", "close"),
		Dispatch:   h.path == PathDispatch,
		Preflight:  h.method == http.MethodOptions,
		head:       h.method == http.MethodHead,
		authorized: bearer(h.fields.get("Authorization")) != "",
		crossSite:  h.fields.get("Sec-Fetch-Site") == "cross-site",
		sameOrigin: h.fields.get("Sec-Fetch-Site") == "same-origin",
	}
	if e := checkHead(h); e != nil {
		return r, e
	}
	if r.Preflight {
		r.askedHeaders = strings.Join(slices.Collect(h.fields.all("Access-Control-Request-Headers")), ", ")
		return r, nil
	}
	if e := chooseProto(r, h); e != nil {
		return r, e
	}
	if announcesBody(h) {
		if e := expectBody(r, h); e != nil {
			return r, e
		}
	}
	if e := readQuery(r, h.query); e != nil {
		return r, e
	}
	return r, readHeaders(r, h.fields)
}

// chooseProto picks the transport. The first that is asked for wins: WebSocket,
// SSE, long poll (by readQuery), stream.
func chooseProto(r *Request, h *requestHead) *HTTPError {
	switch {
	case hasToken(h.fields, "Upgrade", "websocket") || h.fields.get("Sec-Websocket-Key") != "":
		r.Proto = push.ProtoWS
		return readUpgrade(r, h.fields)
	case accepts(h.fields, "text/event-stream"):
		r.Proto, r.Resume = push.ProtoSSE, true
	default:
		r.Proto = push.ProtoStream
	}
	return nil
}

// hasToken says whether the comma-separated list of a header holds the token,
// in any case.
func hasToken(h fields, key, token string) bool {
	for line := range h.all(key) {
		for item := range strings.SplitSeq(line, ",") {
			if strings.EqualFold(strings.TrimSpace(item), token) {
				return true
			}
		}
	}
	return false
}

// accepts says whether Accept names the media type itself; a wildcard does not
// count, or every curl would be an event source.
func accepts(h fields, media string) bool {
	for line := range h.all("Accept") {
		for item := range strings.SplitSeq(line, ",") {
			name, _, _ := strings.Cut(item, ";")
			if strings.EqualFold(strings.TrimSpace(name), media) {
				return true
			}
		}
	}
	return false
}

// Subprotocol is the WebSocket subprotocol that is selected when offered.
const Subprotocol = "push.v1"

// tokenProtocol is the prefix of a subprotocol entry that carries a token. A
// browser cannot set headers on a WebSocket; it offers both this and
// Subprotocol, and only the latter is answered.
const tokenProtocol = "push.token."

const lostUpgrade = "the WebSocket upgrade is incomplete (Upgrade: websocket and Connection: Upgrade are both needed): " +
	"configure the proxy to forward them"

// readUpgrade checks a WebSocket handshake (RFC 6455 section 4.2.1).
func readUpgrade(r *Request, h fields) *HTTPError {
	if !hasToken(h, "Upgrade", "websocket") || !hasToken(h, "Connection", "upgrade") {
		return bad("upgrade", lostUpgrade)
	}
	if strings.TrimSpace(h.only("Sec-Websocket-Version")) != "13" {
		return &HTTPError{Status: http.StatusUpgradeRequired, Code: "ws_version", Message: "only WebSocket version 13 (RFC 6455) is supported: send Sec-WebSocket-Version: 13"}
	}
	key := h.only("Sec-Websocket-Key")
	if !validKey(key) {
		return bad("ws_key", "Sec-WebSocket-Key must be one base64 value of 16 bytes: use a WebSocket client")
	}
	r.WSKey = key
	if hasExact(h, Subprotocol) {
		r.WSProtocol = Subprotocol
	}
	return nil
}

func validKey(key string) bool {
	var nonce [18]byte
	if len(key) != base64.StdEncoding.EncodedLen(16) {
		return false
	}
	n, err := base64.StdEncoding.Decode(nonce[:], []byte(key))
	return err == nil && n == 16
}

// hasExact looks for an offered subprotocol; they are compared case by case.
func hasExact(h fields, name string) bool {
	found := false
	offered(h, func(p string) { found = found || p == name })
	return found
}

// protocolToken is the first token among the offered subprotocols.
func protocolToken(h fields) string {
	token := ""
	offered(h, func(p string) {
		if t, ok := strings.CutPrefix(p, tokenProtocol); ok && token == "" {
			token = t
		}
	})
	return token
}

func offered(h fields, f func(string)) {
	for line := range h.all("Sec-Websocket-Protocol") {
		for p := range strings.SplitSeq(line, ",") {
			f(strings.TrimSpace(p))
		}
	}
}

// headEnd is the empty line that ends a request head.
const headEnd = "\r\n\r\n"

// checkStart refuses at once what can never become a request, so that a TLS or
// binary client is told before the handshake times out.
func checkStart(head []byte) *HTTPError {
	switch {
	case len(head) == 0 || head[0] >= 'A' && head[0] <= 'Z':
		return nil
	case string(head) == "\r": // half of the empty line before a request
		return nil
	case head[0] == 0x16:
		return bad("tls", "this listener uses plaintext HTTP: use http:// or ws://, or connect through the proxy that terminates TLS")
	}
	return bad("not_http", "this is not an HTTP/1.1 request: open GET "+Path)
}

// checkHead refuses what is not GET Path over HTTP/1.1 without a body, unless the request posts its groups.
func checkHead(h *requestHead) *HTTPError {
	postsGroups := h.method == http.MethodPost && announcesBody(h)
	preflight := h.method == http.MethodOptions && h.fields.get("Access-Control-Request-Method") != ""
	switch {
	case h.major != 1 || h.minor < 1:
		return &HTTPError{Status: http.StatusHTTPVersionNotSupported, Code: "http_version",
			Message: fmt.Sprintf("HTTP/%d.%d is not supported: use HTTP/1.1; configure any proxy to use it (nginx: proxy_http_version 1.1)", h.major, h.minor)}
	case h.path != Path && h.path != PathDispatch:
		return &HTTPError{Status: http.StatusNotFound, Code: "not_found", Message: "unknown path: clients use GET " + Path + "; the server API is on the private listener, and also here with --api-on-client-port or the fleet setting api.on_client_port"}
	case h.method != http.MethodGet && !preflight && !postsGroups:
		return &HTTPError{Status: http.StatusMethodNotAllowed, Code: "method", Message: "use GET " + Path}
	case h.host == "":
		return bad("no_host", "the Host header is missing: HTTP/1.1 requires it")
	case h.length > 0 && !postsGroups:
		return hasBody()
	}
	return nil
}

func hasBody() *HTTPError {
	return bad("body", "the request has a body: send GET "+Path+" without one")
}

func bad(code, message string) *HTTPError {
	return &HTTPError{Status: http.StatusBadRequest, Code: code, Message: message}
}
