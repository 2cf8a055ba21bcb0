// Package ws is the WebSocket transport (RFC 6455): the handshake, frames to
// the client, and a decoder for frames from it. The only extension is
// permessage-deflate (RFC 7692).
package ws

import (
	"crypto/sha1"
	"encoding/base64"
	"encoding/binary"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// guid is the constant of RFC 6455 section 1.3.
const guid = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

// Hello is the 101 response. It selects the subprotocol if the client offered
// it; a browser that offered others only will close the connection.
func (Codec) Hello(dst []byte, r *wire.Request) []byte {
	if r.Upgraded {
		return dst
	}
	dst = append(dst, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: "...)
	sum := sha1.Sum([]byte(r.WSKey + guid))
	dst = base64.StdEncoding.AppendEncode(dst, sum[:])
	if r.WSProtocol != "" {
		dst = append(append(dst, "\r\nSec-WebSocket-Protocol: "...), r.WSProtocol...)
	}
	return append(dst, "\r\n\r\n"...)
}

// Codec implements wire.Codec.
type Codec struct{}

// Opcodes of RFC 6455 section 5.2, and the FIN bit.
const (
	opContinuation = 0x0
	opText         = 0x1
	opBinary       = 0x2
	opClose        = 0x8
	opPing         = 0x9
	opPong         = 0xA

	fin  = 0x80
	rsv1 = 0x40 // marks a compressed message
)

// controlMax bounds the payload of a control frame (section 5.5).
const controlMax = 125

// Head starts one unfragmented text message.
func (Codec) Head(dst []byte, f *wire.Frame) ([]byte, string) {
	dst = appendHeader(dst, opText, wire.DataHeadLen(f)+len(f.Tail))
	return wire.AppendDataHead(dst, f), ""
}

// Control is one text message; its type is in the JSON.
func (Codec) Control(dst []byte, _, _ string, json []byte) []byte {
	return append(appendHeader(dst, opText, len(json)), json...)
}

// Ping is a Ping frame without payload.
func (Codec) Ping(dst []byte) []byte { return append(dst, fin|opPing, 0) }

// AppendPong appends the answer to a Ping; payload is the Ping's, which the
// Decoder has bounded to 125 bytes.
func AppendPong(dst, payload []byte) []byte {
	return append(append(dst, fin|opPong, byte(len(payload))), payload...)
}

// Close is a Close frame with the reason's code and word.
func (Codec) Close(dst []byte, r push.CloseReason) []byte {
	word := r.String()
	dst = append(dst, fin|opClose, byte(2+len(word)))
	dst = binary.BigEndian.AppendUint16(dst, r.Code())
	return append(dst, word...)
}

// AppendCloseCode appends a Close frame with a code only, to echo the client's
// (section 5.5.1). Code 0, from a Close without one, is echoed as no code.
func AppendCloseCode(dst []byte, code uint16) []byte {
	if code == 0 {
		return append(dst, fin|opClose, 0)
	}
	return binary.BigEndian.AppendUint16(append(dst, fin|opClose, 2), code)
}

// appendHeader appends the header of a whole unmasked frame of n bytes, with
// the length in its shortest form.
func appendHeader(dst []byte, op byte, n int) []byte {
	switch {
	case n <= 125:
		return append(dst, fin|op, byte(n))
	case n <= 0xffff:
		return binary.BigEndian.AppendUint16(append(dst, fin|op, 126), uint16(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, fin|op, 127), uint64(n))
}
