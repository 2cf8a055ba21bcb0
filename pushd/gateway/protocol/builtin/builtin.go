// Package builtin lists the client protocols that pushd is built with, so that a session needs to know none of them.
package builtin

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/native"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// Protocols returns the native protocol on each transport, and the frames of the protocol.Dialect.
func Protocols() (byTransport [push.ProtoCount]protocol.Protocol, dialect protocol.Protocol) {
	return native.Protocols(), pusher.Protocol()
}
