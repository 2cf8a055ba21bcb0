package output

import (
	"bytes"

	"github.com/pushfleet/pushfleet/internal/api/push"
)

// LeftOut is the result of Offer for the connection that a message's except names. It is neither a delivery nor a drop.
const LeftOut = push.DropReasonCount

// is reports whether a connection has that push.ConnID.
func (o *Writer) is(slot uint32, id []byte) bool {
	var own [push.ConnIDMax]byte
	return bytes.Equal(id, push.ConnID{Epoch: o.node.Epoch, Handle: o.conns.Handle(slot)}.Append(own[:0]))
}
