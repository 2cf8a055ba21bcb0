package input

import (
	"cmp"
	"math"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
)

// The head of a request stays in state.rest until its login has ended. Its body is collected in state.message.

// request passes bytes to the handshake, and prepares for frames once the handshake has ended. It returns the bytes
// without those of the body, and how many of them are consumed.
func (in *Reader) request(slot uint32, c *conn.Conn, b []byte) (_ []byte, n int) {
	s := &in.states[slot]
	collected := in.body(slot)
	n, body := in.handshakes.Request(slot, b, collected, in.ending)
	if c.Is(conn.FlagDeflate) {
		s.decoder.EnableDeflate()
	}
	if body.Start > 0 && !body.Complete(collected) {
		b = append(b[:body.Start], in.collectBody(slot, b[body.Start:], body.Len)...)
		if !c.Is(conn.FlagDead) && body.Complete(in.body(slot)) {
			n, _ = in.handshakes.Request(slot, b, in.body(slot), in.ending)
		}
	}
	switch {
	case body.Start == 0:
	case c.State() != conn.StateHandshake:
		in.dropMessage(slot)
		n = max(n, body.Start)
	case body.Complete(in.body(slot)) && len(b) > body.Start: // each further byte would have the body parsed again
		in.out.End(slot, output.Abort, push.CloseBadRequest, "the client sent more than its request before the hello")
	}
	if c.State() == conn.StateOpen {
		s.allowance = uint16(cmp.Or(in.node.Knobs.ReadRate.Get(), math.MaxUint16)) // a later limit starts with a full burst
		s.refilledAt = in.conns.NowMS
	}
	return b, n
}

// body returns the collected body of a request, or nil while a WebSocket message is incomplete.
func (in *Reader) body(slot uint32) []byte {
	if in.states[slot].decoder.Busy() {
		return nil
	}
	return in.pending(slot)
}

// collectBody takes bytes of a body with a length, or of a WebSocket message if length is 0, and returns the rest.
func (in *Reader) collectBody(slot uint32, b []byte, length int) []byte {
	if length == 0 {
		return in.collectFirstMessage(slot, b)
	}
	n := min(len(b), length-len(in.pending(slot)))
	in.collectPiece(slot, b[:n])
	return b[n:]
}

func (in *Reader) collectFirstMessage(slot uint32, b []byte) []byte {
	decoder := &in.states[slot].decoder
	for len(b) > 0 {
		event, payload, n, err := decoder.Next(b, wire.BodyMax)
		b = b[n:]
		switch {
		case err != nil:
			in.out.End(slot, output.Abort, err.Reason, err.Text)
			return nil
		case event == ws.Close:
			in.out.End(slot, output.Abort, push.CloseClient, "")
			return nil
		case event == ws.More:
			return b
		case event == ws.Ping || event == ws.Pong:
		case !in.collectPiece(slot, payload):
			return nil
		case event == ws.End:
			in.inflateBody(slot)
			return b
		}
	}
	return nil
}

func (in *Reader) inflateBody(slot uint32) {
	if !in.states[slot].decoder.Compressed() {
		return
	}
	text, err := in.inflater.Inflate(in.pending(slot), wire.BodyMax, false)
	in.dropMessage(slot)
	if err != nil {
		in.out.End(slot, output.Abort, err.Reason, err.Text)
		return
	}
	in.collectPiece(slot, text)
}

// collectPiece is like collect, but leaves half of the buffers to other uses, because the client is not authenticated yet.
func (in *Reader) collectPiece(slot uint32, piece []byte) bool {
	if in.conns.Buffers.Used() > in.buffersMax()/2 {
		in.out.End(slot, output.Abort, push.CloseMemory, "half of conns.buffer_bytes_max is in use, so there is no room for the body of a request")
		return false
	}
	return in.collect(slot, piece)
}
