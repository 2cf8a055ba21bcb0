// Package sse is the server-sent events transport: data frames with an id for
// the browser's Last-Event-ID, control frames as named events, each one chunk
// of an HTTP/1.1 response.
package sse

import (
	"bytes"
	"cmp"
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// retryMS is how long an EventSource waits before it reconnects, without other advice. It
// goes out at once with the head, so that the browser's open event does too.
const retryMS = 1000

// Hello is the response head and the reconnection time. The connection ends
// with the response.
func (Codec) Hello(dst []byte, r *wire.Request) []byte {
	retry := strconv.AppendInt(append(make([]byte, 0, 32), "retry: "...), cmp.Or(r.RetryMS, retryMS), 10)
	dst = wire.AppendChunkHead(wire.AppendOK(dst, r, "text/event-stream", false), len(retry)+2)
	return append(append(dst, retry...), "\n\n\r\n"...)
}

// Codec implements wire.Codec.
type Codec struct{}

const (
	idKey    = "id: "
	dataKey  = "data: "
	eventKey = "event: "
	foot     = "\n\n\r\n"
	ping     = "3\r\n:\n\n\r\n"

	// refused names the event of a wire.TypeError: an EventSource calls its
	// handler for lost connections for each event that is named error.
	refused = "refused"
)

// eventOf returns the line that names the event of a deleted frame or a chunk, so that a page's onmessage does not show it.
func eventOf(tail []byte) string {
	fields, _, _ := bytes.Cut(tail, []byte(`"data":`))
	switch _, typed, _ := bytes.Cut(fields, []byte(`"type":`)); {
	case bytes.HasPrefix(typed, []byte(`"deleted"`)):
		return eventKey + "deleted\n"
	case bytes.HasPrefix(typed, []byte(`"chunk"`)):
		return eventKey + "chunk\n"
	}
	return ""
}

// Head starts one event; a frame with a position gets it as its id too.
func (Codec) Head(dst []byte, f *wire.Frame) ([]byte, string) {
	event := eventOf(f.Tail)
	size := len(event) + len(dataKey) + wire.DataHeadLen(f) + len(f.Tail) + len("\n\n")
	pos := f.PosLen()
	if pos != 0 {
		size += len(idKey) + pos + len("\n")
	}
	dst = wire.AppendChunkHead(dst, size)
	if pos != 0 {
		dst = f.AppendPos(append(dst, idKey...))
		dst = append(dst, '\n')
	}
	dst = append(dst, event...)
	return wire.AppendDataHead(append(dst, dataKey...), f), foot
}

// Control is an event named after its type. A position gets to be its id, so
// that an EventSource knows where to go on before it has seen any data.
func (Codec) Control(dst []byte, typ, pos string, json []byte) []byte {
	if typ == wire.TypeError {
		typ = refused
	}
	size := len(eventKey) + len(typ) + len("\n") + len(dataKey) + len(json) + len("\n\n")
	if pos != "" {
		size += len(idKey) + len(pos) + len("\n")
	}
	dst = wire.AppendChunkHead(dst, size)
	if pos != "" {
		dst = append(append(append(dst, idKey...), pos...), '\n')
	}
	dst = append(append(dst, eventKey...), typ...)
	dst = append(append(dst, '\n'), dataKey...)
	return append(append(dst, json...), foot...)
}

// Ping is a comment, which an EventSource does not report.
func (Codec) Ping(dst []byte) []byte { return append(dst, ping...) }

// Close is a close event and the end of the response.
func (c Codec) Close(dst []byte, r push.CloseReason) []byte {
	var room [96]byte
	dst = c.Control(dst, wire.TypeClose, "", wire.CloseJSON(room[:0], r))
	return append(dst, wire.LastChunk...)
}
