package pusher

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
)

// The codes of pusher:error and of Close frames. Clients stay away after 40xx, back off after 41xx, and
// reconnect at once after 42xx.
const (
	codeNoApp        = 4001
	codeBadPath      = 4005
	codeBadVersion   = 4007
	codeUnauthorized = 4009
	codeCapacity     = 4100
	codeReconnect    = 4200
	codeNoPong       = 4201
	codeClientRate   = 4301
)

// The codes of the refusals that Admit returns.
const (
	refusedApp        = "unknown_app"
	refusedBadVersion = "bad_version"
)

// activityTimeout is the silence, in seconds, after which a client sends pusher:ping. Pages cannot see the node's
// Ping frames.
const activityTimeout = 30

// Protocol returns the frames of the protocol.
func Protocol() protocol.Protocol {
	return protocol.Protocol{Traits: protocol.Traits{Duplex: true, LiveOnly: true}, Codec: codec{}, Encode: encode}
}

// codec is WebSocket without sequence numbers and with the protocol's close codes.
type codec struct{ ws.Codec }

func (codec) Head(dst []byte, f *wire.Frame) ([]byte, string) {
	return append(ws.AppendTextHeader(dst, 1+len(f.Tail)), '{'), ""
}

// Close explains a 4009 first, because applications listen for pusher:error to learn that the client stays away.
func (codec) Close(dst []byte, why push.CloseReason) []byte {
	if closeCode(why) == codeUnauthorized {
		dst = appendText(dst, errorFrame(codeUnauthorized, unauthorizedText(why)))
	}
	return appendClose(dst, closeCode(why), why)
}

func unauthorizedText(why push.CloseReason) string {
	switch why {
	case push.CloseKicked:
		return "the back end or an operator has terminated this connection"
	case push.CloseExpired:
		return "the connection was not authorized in time: sign in, or subscribe to a private or presence channel"
	}
	return "the connection is no longer authorized"
}

func appendClose(dst []byte, code uint16, why push.CloseReason) []byte {
	start := len(dst)
	dst = ws.Codec{}.Close(dst, why)
	binary.BigEndian.PutUint16(dst[start+2:], code) // after the two bytes of the header
	return dst
}

// closeCode translates a reason, because the node's own 4000, 4001 and 4201 mean other things here.
func closeCode(why push.CloseReason) uint16 {
	switch why {
	case push.CloseAuth, push.CloseKicked, push.CloseExpired:
		return codeUnauthorized
	case push.CloseBadRequest:
		return codeBadPath
	case push.CloseDrain:
		return codeReconnect
	case push.CloseHeartbeat:
		return codeNoPong
	}
	if why.Code() >= 4000 {
		return codeCapacity
	}
	return why.Code()
}

// encode appends nothing for events that the protocol has no word for.
func encode(dst []byte, event protocol.Event) []byte {
	switch e := event.(type) {
	case protocol.Rejected:
		code, own := map[string]uint16{refusedApp: codeNoApp, refusedBadVersion: codeBadVersion}[e.Code]
		if !own {
			code = closeCode(e.Reason)
		}
		return appendClose(appendText(dst, errorFrame(code, e.Message)), code, e.Reason)
	case protocol.Refused:
		return appendText(dst, errorFrame(0, e.Message))
	case protocol.Dropped:
		return appendText(dst, frame(gapEvent, "", fmt.Sprintf(`{"reason":%q,"count":%d}`, e.Reason, e.Count)))
	case protocol.Gap, protocol.GroupGap:
		return appendText(dst, frame(gapEvent, "", `{"reason":"lost"}`))
	}
	return dst
}

// gapEvent tells a client that it has missed events.
const gapEvent = "pushfleet:gap"

func appendText(dst, text []byte) []byte { return append(ws.AppendTextHeader(dst, len(text)), text...) }

// frame returns an event. Its data is always a string, because the SDKs for Swift and .NET accept nothing else.
func frame(event string, channel Channel, data string) []byte {
	return appendEvent(wire.AppendString([]byte(`{"data":`), data), event, channel)
}

// appendEvent appends the end of a frame whose data is in dst.
func appendEvent(dst []byte, event string, channel Channel) []byte {
	dst = wire.AppendString(append(dst, `,"event":`...), event)
	if channel != "" {
		dst = wire.AppendString(append(dst, `,"channel":`...), string(channel))
	}
	return append(dst, '}')
}

// errorFrame returns the only event whose data is an object. A code of 0 is left out.
func errorFrame(code uint16, message string) []byte {
	b := wire.AppendString([]byte(`{"data":{"message":`), message)
	if code != 0 {
		b = strconv.AppendUint(append(b, `,"code":`...), uint64(code), 10)
	}
	return appendEvent(append(b, '}'), "pusher:error", "")
}

// object encodes fields that hold only strings, numbers and checked JSON.
func object(fields map[string]any) string {
	b, _ := json.Marshal(fields)
	return string(b)
}
