// Package native is pushfleet's own client protocol (docs/protocol.md): JSON commands and control frames
// on WebSocket, SSE, HTTP streams and long polls.
package native

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/sse"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/stream"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
)

// Protocols returns the protocol on each transport.
func Protocols() [push.ProtoCount]protocol.Protocol {
	return [push.ProtoCount]protocol.Protocol{
		push.ProtoWS:     on(ws.Codec{}, protocol.Traits{Duplex: true}),
		push.ProtoSSE:    on(sse.Codec{}, protocol.Traits{}),
		push.ProtoStream: on(stream.Codec{}, protocol.Traits{}),
		push.ProtoPoll:   on(stream.Codec{}, protocol.Traits{Polled: true}),
	}
}

func on(transport wire.Codec, traits protocol.Traits) protocol.Protocol {
	return protocol.Protocol{Traits: traits, Codec: transport, Decode: ParseCommand,
		Encode: func(dst []byte, e protocol.Event) []byte {
			typ, pos, json := Control(e)
			return transport.Control(dst, typ, pos, json)
		}}
}
