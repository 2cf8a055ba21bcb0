package output

import (
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// proof is where a connection's wire.Proof lies in conn.Records.Buffers. Only a resumable connection has one.
//
//handover:state
type proof struct {
	text slab.Ref `handover:"via Proof"`
	size uint32   `handover:"via Proof"`
}

// Proof returns the part of a connection's positions that SetProof has set. It is valid until the next such call.
func (o *Writer) Proof(slot uint32) wire.Proof {
	p := o.proofs[slot]
	if p.size == 0 {
		return ""
	}
	return wire.Proof(unsafe.String(&o.conns.Buffers.Bytes(p.text, int(p.size))[0], p.size))
}

// proofOf leaves the memory of the other connections untouched.
func (o *Writer) proofOf(slot uint32, c *conn.Conn) wire.Proof {
	if !c.Is(conn.FlagResume) {
		return ""
	}
	return o.Proof(slot)
}

// SetProof sets a part of all further positions. No frame may be partly written. Without memory, positions lack it.
func (o *Writer) SetProof(slot uint32, text wire.Proof) {
	if text == o.Proof(slot) {
		return
	}
	next := proof{}
	if ref, ok := o.conns.Copied([]byte(text)); ok {
		next = proof{ref, uint32(len(text))}
	}
	o.conns.Free(&o.proofs[slot].text)
	o.proofs[slot] = next
	o.conns.Changed(slot)
}
