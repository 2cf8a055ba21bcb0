package push

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Proto is the way a client is connected.
type Proto uint8

// The transports, in the order they are reported.
const (
	ProtoNone   Proto = iota // handshake not finished
	ProtoWS                  // WebSocket, RFC 6455
	ProtoSSE                 // server-sent events
	ProtoStream              // newline-delimited JSON over a chunked response
	ProtoPoll                // long poll
	ProtoCount
)

var protoNames = [ProtoCount]string{"none", "ws", "sse", "stream", "poll"}

func (p Proto) String() string { return name(protoNames[:], int(p)) }

// ParseProto reads a transport's name.
func ParseProto(s string) (Proto, error) { return parse[Proto](protoNames[:], "protocol", s) }

// Network is what a client says that it is connected by. Who says so takes a heartbeat
// that changes.
type Network uint8

// The networks.
const (
	NetworkNone Network = iota
	NetworkWifi
	NetworkCellular
	NetworkOther
	NetworkCount
)

// Class says what may happen to a message when a queue is full. Each class has
// a policy knob.
type Class uint8

// The message classes.
const (
	ClassNormal   Class = iota
	ClassVolatile       // of no value when late: position, typing, price
	ClassStored         // must not be lost silently
	ClassCount
)

var classNames = [ClassCount]string{"normal", "volatile", "stored"}

func (c Class) String() string { return name(classNames[:], int(c)) }

// ParseClass reads a class name; the empty string is ClassNormal.
func ParseClass(s string) (Class, error) {
	if s == "" {
		return ClassNormal, nil
	}
	return parse[Class](classNames[:], "class", s)
}

// GoodName holds the name of a user or a group to 1 to bytesMax bytes of UTF-8
// that can be printed in one line of a log or a table: no C0 or C1 control, no
// DEL, no separator of lines.
func GoodName(s string, bytesMax int) bool {
	return s != "" && len(s) <= bytesMax && utf8.ValidString(s) && !strings.ContainsFunc(s, func(c rune) bool {
		return c < ' ' || c >= 0x7f && c < 0xa0 || c == 0x2028 || c == 0x2029
	})
}

// Matches tells whether a pattern stands for a name: the name itself, or its
// beginning and a star, as in "shop:*".
func Matches(pattern, name string) bool {
	start, open := strings.CutSuffix(pattern, "*")
	return pattern == name || open && strings.HasPrefix(name, start)
}

// ParsePattern returns a text that is valid for Matches, or an error that continues a sentence about the text.
func ParsePattern(text string) (string, error) {
	if !GoodName(text, GroupIDMax) || strings.Contains(strings.TrimSuffix(text, "*"), "*") {
		return "", errors.New("is neither a group name nor a prefix followed by one *")
	}
	return text, nil
}

// LooksLikePattern reports whether a text ends with a star, or has one between colons, as in "shop:*" or "*:doc:7".
// No user or group may have such a name, because its author means many names.
func LooksLikePattern[T string | []byte](name T) bool {
	for i := range len(name) {
		if name[i] == '*' && (i == len(name)-1 || name[i+1] == ':' && (i == 0 || name[i-1] == ':')) {
			return true
		}
	}
	return false
}

// NoPattern is the end of an error message about a name for which LooksLikePattern is true.
const NoPattern = "looks like a pattern, but must name one user or group: a name cannot end with * or have * between colons"

// Policy is what a full queue does with one more message.
type Policy uint8

// The policies. A message whose head is partly written is never dropped.
const (
	PolicyDropOldest Policy = iota
	PolicyDropNewest
	PolicyCoalesce // replace the queued message with the same key, else drop the oldest
	PolicyDisconnect
	PolicyCount
)

// PolicyNames are the values of the policy knobs, indexed by Policy.
var PolicyNames = []string{"drop-oldest", "drop-newest", "coalesce", "disconnect"}

func (p Policy) String() string { return name(PolicyNames, int(p)) }

// DropReason says why a message did not reach a connection. The same word
// stands in the log, the metric label and the API.
type DropReason uint8

// The drop reasons. DropNone means delivered to the queue or the socket.
// "make gen-docs" copies their comments into docs/protocol/codes.md.
const (
	DropNone DropReason = iota
	// The connection's queue was full.
	DropOverflow
	// A newer message with the same `key` replaced this one.
	DropCoalesced
	// The message waited longer than its `ttl`.
	DropTTL
	// The node's message memory is exhausted.
	DropMemory
	// An event loop's queue was full because the node is overloaded. Despite its name, this reason is unrelated to the message
	// store.
	DropInboxFull
	// A message with the same `id` was already sent. Or a node has sent the message again after a failure, and the recipient
	// already had it.
	DropDuplicate
	// The connection closed while the message was queued.
	DropClosed
	// The message did not fit into a queue whose policy is `disconnect`.
	DropDisconnect
	// The message exceeded `message.bytes_max`.
	DropOversize
	// The node is stopping.
	DropDraining
	// The connection closed after the message was routed, but before it was delivered.
	DropGone
	// The message store did not confirm the write.
	DropStore
	// The queue to another node was full.
	DropLinkFull
	// Another node did not respond. That node either routes the target's messages (its owner) or may have a recipient connected.
	// The message may still have arrived.
	DropUnreachable
	DropReasonCount
)

var dropNames = [DropReasonCount]string{"none", "overflow", "coalesced", "ttl", "memory",
	"inbox_full", "duplicate", "closed", "disconnect", "oversize", "draining", "gone", "store", "link_full", "unreachable"}

func (d DropReason) String() string { return name(dropNames[:], int(d)) }

// ParseDropReason reads a drop reason's name.
func ParseDropReason(s string) (DropReason, error) {
	return parse[DropReason](dropNames[:], "drop reason", s)
}

// CloseReason says why a connection ended. The same word stands in the log,
// the metric label, the API and the text of a close frame.
type CloseReason uint8

// The close reasons. "make gen-docs" copies their comments into docs/protocol/codes.md.
const (
	CloseNone CloseReason = iota
	// The client closed normally.
	CloseClient
	// The connection ended with EOF or a reset. The node sends no Close frame.
	CloseGone
	// The queue was full and its policy is `disconnect`, or a frame waited longer than `slow.wait_max`.
	CloseSlow
	// A WebSocket client sent nothing for `heartbeat.ws.timeout`, or a client on another transport read nothing for
	// `heartbeat.PROTO.timeout`.
	CloseHeartbeat
	// The client did not finish its request in time, and the node aborted the connection. The code is also used if the node could
	// not fetch the token's signing keys in time (503 `keys`).
	CloseHandshakeTimeout
	// The node has too many incomplete requests. The node sends no Close frame.
	CloseHandshakePressure
	// The request was malformed (400 or similar).
	CloseBadRequest
	// The credentials are missing or malformed (401), or the web page's origin is not allowed (403). The code is also used if more
	// than `conn.users_max` users are logged in on the connection.
	CloseAuth
	// The token has expired or was [revoked](/docs/reference/revocations.md), or its key was removed. A login whose token has an
	// unknown key or unfitting claims [gets this code too](/docs/protocol/connect.md#refusals), but counts as `auth`. Fetch a new
	// token, then reconnect.
	CloseExpired
	// The client violated the WebSocket protocol.
	CloseProtocol
	// A text message was not valid UTF-8.
	CloseUTF8
	// A client message exceeded `read.message_bytes_max`.
	CloseOversize
	// The client sent faster than `read.rate_max`.
	CloseReadRate
	// The client did not read the responses to its commands. The node sends no Close frame.
	CloseControl
	// An operator or back end disconnected the user. During a ban, new requests get 403.
	CloseKicked
	// The node is stopping or draining. Queued messages have been sent.
	CloseDrain
	// The node is full (503).
	CloseMaxConns
	// The node's memory budget is exhausted. The node sends no Close frame.
	CloseMemory
	// The PROXY header was invalid or came from an untrusted address. The node sends no Close frame.
	CloseProxy
	// A poll, or an API request on the client port, has completed.
	ClosePollDone
	// The node got a socket error. The node sends no Close frame.
	CloseError
	// The node is a shadow (a test node) and accepts only mirrored clients (503).
	CloseShadow
	// The user already has `user.sessions_max` connections. The node then pings these connections, and closes any that do not
	// respond within `heartbeat.probe_timeout` (5 s). Retry after that time.
	CloseSessions
	// The TLS handshake failed, or a TLS record was corrupt. The node sends no Close frame.
	CloseTLS
	// Too many clients are waiting for a TLS handshake. The node sends no Close frame.
	CloseTLSBusy
	// The client's address already has `conns.address_max` connections (429).
	CloseAddress
	// The client's address is in `conns.deny` or missing from `conns.allow` (403). Over TLS, the connection is aborted instead.
	CloseDenied
	// The application already has `app.NAME.conns_max` connections on this node (429).
	CloseAppFull
	// Too many clients are [logging in](/docs/protocol/connect.md#busy-nodes) (503). Reconnect after the `retry_ms` of the error.
	CloseBusy
	CloseReasonCount
)

var closeNames = [CloseReasonCount]string{"none", "client", "gone", "slow", "heartbeat",
	"handshake_timeout", "handshake_pressure", "bad_request", "auth", "expired", "protocol", "utf8",
	"oversize", "read_rate", "control", "kicked", "drain", "max_conns", "memory", "proxy", "poll_done", "error", "shadow", "sessions",
	"tls", "tls_busy", "address", "denied", "app_full", "busy"}

func (c CloseReason) String() string { return name(closeNames[:], int(c)) }

// ParseCloseReason reads a close reason's name.
func ParseCloseReason(s string) (CloseReason, error) {
	return parse[CloseReason](closeNames[:], "close reason", s)
}

// CloseReasonNames lists the reasons that can occur, for help texts.
func CloseReasonNames() []string { return append([]string(nil), closeNames[1:]...) }

// closeCodes are RFC 6455 status codes. 4000-4099 tell the client not to come
// back by itself, 4100-4199 to back off first, 4200-4299 to come back at once.
var closeCodes = [CloseReasonCount]uint16{
	CloseNone: 1000, CloseClient: 1000, CloseGone: 1001, ClosePollDone: 1000,
	CloseProtocol: 1002, CloseUTF8: 1007, CloseOversize: 1009, CloseError: 1011, CloseDrain: 1012,
	CloseAuth: 4000, CloseKicked: 4001, CloseBadRequest: 4002, CloseProxy: 4003, CloseShadow: 4004, CloseTLS: 4005,
	CloseSlow: 4100, CloseReadRate: 4101, CloseControl: 4102, CloseMemory: 4103, CloseMaxConns: 4104,
	CloseHandshakeTimeout: 4105, CloseHandshakePressure: 4106, CloseSessions: 4107, CloseTLSBusy: 4108, CloseAddress: 4109,
	CloseDenied: 4110, CloseAppFull: 4111, CloseBusy: 4112,
	CloseHeartbeat: 4200, CloseExpired: 4201,
}

// Code returns the WebSocket close code sent for the reason.
func (c CloseReason) Code() uint16 {
	if int(c) >= len(closeCodes) {
		return 1011
	}
	return closeCodes[c]
}

func name(names []string, i int) string {
	if i < len(names) {
		return names[i]
	}
	return fmt.Sprintf("unknown(%d)", i)
}

func parse[T ~uint8](names []string, what, s string) (T, error) {
	for i, n := range names {
		if n == s {
			return T(i), nil
		}
	}
	return 0, fmt.Errorf("%s %q is not one of %s", what, s, strings.Join(names, ", "))
}
