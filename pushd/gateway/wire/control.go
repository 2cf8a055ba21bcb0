package wire

import (
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// The types of control frames that a transport writes itself or treats specially.
const (
	TypeClose = "close"
	TypeError = "error"
)

// PingJSON is the heartbeat of transports that have no frame of their own for it.
const PingJSON = `{"type":"ping"}`

// CloseJSON appends a TypeClose object. The transports without a Close frame of their own send it.
func CloseJSON(dst []byte, r push.CloseReason) []byte {
	dst = strconv.AppendUint(append(dst, `{"type":"close","code":`...), uint64(r.Code()), 10)
	dst = AppendString(append(dst, `,"reason":`...), r.String())
	return append(dst, '}')
}
