// Package stream is the plain transport: one JSON object per line, each line
// one chunk of an HTTP/1.1 response. curl -N shows it as it is. A long poll is
// the same in a response that ends when something has been delivered or the time
// is up, on a connection that is kept for the next request.
package stream

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Codec implements wire.Codec.
type Codec struct{}

const foot = "\n\r\n"

// Hello is the response head.
func (Codec) Hello(dst []byte, r *wire.Request) []byte {
	return wire.AppendOK(dst, r, "application/x-ndjson", r.Proto == push.ProtoPoll && r.KeepAlive)
}

// Head starts one line.
func (Codec) Head(dst []byte, f *wire.Frame) ([]byte, string) {
	dst = wire.AppendChunkHead(dst, wire.DataHeadLen(f)+len(f.Tail)+len("\n"))
	return wire.AppendDataHead(dst, f), foot
}

// Control is one line; its type is in the JSON.
func (Codec) Control(dst []byte, _, _ string, json []byte) []byte {
	dst = wire.AppendChunkHead(dst, len(json)+len("\n"))
	return append(append(dst, json...), foot...)
}

// Ping is the line {"type":"ping"}.
func (Codec) Ping(dst []byte) []byte { return append(dst, "10\r\n"+wire.PingJSON+foot...) }

// Close ends the response, after a close line unless a poll is merely answered.
func (c Codec) Close(dst []byte, r push.CloseReason) []byte {
	if r != push.ClosePollDone {
		var room [96]byte
		dst = c.Control(dst, "", "", wire.CloseJSON(room[:0], r))
	}
	return append(dst, wire.LastChunk...)
}
