package wire

import (
	"encoding/json"
	"strconv"
	"unicode/utf8"

	"github.com/pushfleet/pushfleet/internal/push"
)

// The types of control frames, for Codec.Control. Each builder below makes the
// JSON of the type that its comment names.
const (
	TypeHello = "hello"
	TypeGap   = "gap"
	TypeDrain = "drain"
	TypePing  = "ping"
	TypePong  = "pong"
	TypeClose = "close"
	TypeOK    = "ok"
	TypeError = "error"

	TypePosition = "position"
)

// Hello appends a TypeHello object: the connection's name, the heartbeat and the
// time that its token leaves it in milliseconds, the node's epoch, and the position
// to resume from as long as no data frame with one has come. An empty pos is left
// out, and so is a ttlMS of 0: no end, and a retryMS of 0: no advice when to come back.
func Hello(dst []byte, conn string, pingMS int, ttlMS, retryMS int64, epoch, pos string) []byte {
	dst = appendString(append(dst, `{"type":"hello","conn":`...), conn)
	dst = strconv.AppendInt(append(dst, `,"ping_ms":`...), int64(pingMS), 10)
	dst = appendTTL(dst, ttlMS)
	if retryMS > 0 {
		dst = strconv.AppendInt(append(dst, `,"retry_ms":`...), retryMS, 10)
	}
	dst = appendString(append(dst, `,"epoch":`...), epoch)
	return append(appendPosField(dst, pos), '}')
}

// GapSeq appends a TypeGap object: frames from to to (inclusive sequence
// numbers), of which count were dropped for the reason.
func GapSeq(dst []byte, from, to, count uint32, reason string) []byte {
	dst = appendUint(append(dst, `{"type":"gap","from":`...), from)
	dst = appendUint(append(dst, `,"to":`...), to)
	dst = appendUint(append(dst, `,"count":`...), count)
	dst = appendString(append(dst, `,"reason":`...), reason)
	return append(dst, '}')
}

// GapReplay appends a TypeGap object: messages after the position that the
// client asked for are no longer held. after is the client's own text; pos is
// the position behind the gap, left out when empty.
func GapReplay(dst []byte, after, pos string) []byte {
	dst = appendString(append(dst, `{"type":"gap","reason":"replay","after":`...), after)
	return append(appendPosField(dst, pos), '}')
}

// GapGroup appends a TypeGap object for one group. gpos is the group's position after the missing
// messages, left out when empty.
func GapGroup(dst []byte, reason, group, gpos string) []byte {
	dst = appendString(append(dst, `{"type":"gap","reason":`...), reason)
	return append(appendGroup(dst, group, gpos), '}')
}

// GroupPosition appends a TypePosition object: the position from which to resume a group. pos is the
// connection's position, left out when empty.
func GroupPosition(dst []byte, group, gpos, pos string) []byte {
	return append(appendPosField(appendGroup(append(dst, `{"type":"position"`...), group, gpos), pos), '}')
}

func appendGroup(dst []byte, group, gpos string) []byte {
	if dst = appendString(append(dst, `,"group":`...), group); gpos == "" {
		return dst
	}
	return appendString(append(dst, `,"gpos":`...), gpos)
}

func appendTTL(dst []byte, ms int64) []byte {
	if ms == 0 {
		return dst
	}
	return strconv.AppendInt(append(dst, `,"ttl_ms":`...), ms, 10)
}

func appendPosField(dst []byte, pos string) []byte {
	if pos == "" {
		return dst
	}
	return appendString(append(dst, `,"pos":`...), pos)
}

// DrainMsg appends a TypeDrain object: come back after so many milliseconds, at
// one of the addresses if there are any.
func DrainMsg(dst []byte, afterMS int, urls ...string) []byte {
	dst = strconv.AppendInt(append(dst, `{"type":"drain","after_ms":`...), int64(afterMS), 10)
	if len(urls) > 0 {
		list, _ := json.Marshal(urls) // strings
		dst = append(append(dst, `,"urls":`...), list...)
	}
	return append(dst, '}')
}

// OK appends a TypeOK object, the answer to the command with that ref. An
// empty ref is left out; so in Err and Pong. ttlMS is as in Hello, for a login.
func OK(dst []byte, ref json.RawMessage, ttlMS int64) []byte {
	return append(appendTTL(appendRef(append(dst, `{"type":"ok"`...), ref), ttlMS), '}')
}

// Lost is what a login or logout has taken from a connection, beside the user that a logout names.
type Lost struct {
	Groups []string // left
	Users  []string // logged out
}

// lostBytesMax bounds the names of a Lost in a frame, so that the frame fits the smallest
// queue.control_bytes_max.
const lostBytesMax = 768

// OKLost appends a TypeOK object that also lists what was lost, as logged_out and left. If not all
// names fit, it has "more":true.
func OKLost(dst []byte, ref json.RawMessage, ttlMS int64, lost Lost) []byte {
	dst = OK(dst, ref, ttlMS)
	dst = dst[:len(dst)-1]
	limit, more := len(dst)+lostBytesMax, false
	for _, list := range []struct {
		field string
		names []string
	}{{`,"logged_out":[`, lost.Users}, {`,"left":[`, lost.Groups}} {
		before := list.field
		for _, name := range list.names {
			longer := appendString(append(dst, before...), name)
			if len(longer) > limit {
				more = true
				break
			}
			dst, before = longer, ","
		}
		if before == "," {
			dst = append(dst, ']')
		}
	}
	if more {
		dst = append(dst, `,"more":true`...)
	}
	return append(dst, '}')
}

// PingJSON is the TypePing object.
const PingJSON = `{"type":"ping"}`

// PingEvery appends a TypePing object with the heartbeat from now on.
func PingEvery(dst []byte, pingMS int64) []byte {
	return append(strconv.AppendInt(append(dst, `{"type":"ping","ping_ms":`...), pingMS, 10), '}')
}

// PingAt appends a TypePing object with a position, for a client that has missed nothing
// since one of another node.
func PingAt(dst []byte, pos string) []byte {
	return append(appendPosField(append(dst, `{"type":"ping"`...), pos), '}')
}

// Err appends a TypeError object, the answer to a refused command.
func Err(dst []byte, ref json.RawMessage, code, message string) []byte {
	dst = appendRef(append(dst, `{"type":"error"`...), ref)
	dst = appendString(append(dst, `,"code":`...), code)
	dst = appendString(append(dst, `,"message":`...), message)
	return append(dst, '}')
}

// Pong appends a TypePong object, the answer to a client's JSON ping.
func Pong(dst []byte, ref json.RawMessage) []byte {
	return append(appendRef(append(dst, `{"type":"pong"`...), ref), '}')
}

// CloseJSON appends a TypeClose object. The codecs without a Close frame of
// their own send it.
func CloseJSON(dst []byte, r push.CloseReason) []byte {
	dst = appendUint(append(dst, `{"type":"close","code":`...), uint32(r.Code()))
	dst = appendString(append(dst, `,"reason":`...), r.String())
	return append(dst, '}')
}

func appendRef(dst []byte, ref json.RawMessage) []byte {
	if len(ref) == 0 {
		return dst
	}
	return append(append(dst, `,"ref":`...), ref...)
}

func appendUint(dst []byte, n uint32) []byte { return strconv.AppendUint(dst, uint64(n), 10) }

// appendString appends s as a JSON string (RFC 8259 section 7). Bytes that are
// not UTF-8 become U+FFFD, so that a frame is always valid text.
func appendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return append(dst, '"')
}
