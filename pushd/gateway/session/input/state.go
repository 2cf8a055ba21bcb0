package input

import (
	"errors"

	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// state is the input state of one connection. It has 40 bytes.
//
//handover:state
type state struct {
	decoder    ws.Decoder `handover:"via Decoder"`
	rest       slab.Ref   `handover:"via In"` // bytes that cannot be decoded yet
	restLen    uint16     `handover:"via In"`
	allowance  uint16     `handover:"14"`          // messages that the client may send now
	refilledAt uint32     `handover:"11"`          // ms clock of the last increase of allowance
	message    slab.Ref   `handover:"via Message"` // the fragments of an incomplete message
	messageLen uint32     `handover:"via Message"` // on a closing connection without a message: the bytes received since the close
	received   uint32     `handover:"18"`          // messages
}

// Received returns the number of messages that a client has sent.
func (in *Reader) Received(slot uint32) uint64 { return uint64(in.states[slot].received) }

// Release frees the input buffers of a connection.
func (in *Reader) Release(slot uint32) {
	in.conns.Free(&in.states[slot].rest)
	in.dropMessage(slot)
}

func (in *Reader) dropMessage(slot uint32) {
	if s := &in.states[slot]; s.message != 0 {
		in.conns.Free(&s.message)
		s.messageLen = 0
	}
}

// Quiesce refuses the acks that wait for the store, because the successor of an upgrade would not respond to them.
func (in *Reader) Quiesce() { in.commands.responses.refuseAll() }

// HandOver describes the input state of a connection for the successor of an upgrade.
func (in *Reader) HandOver(slot uint32, d *handover.Conn) {
	s := &in.states[slot]
	s.saveFields(d)
	d.Message = in.pending(slot)
	if s.rest != 0 {
		d.In = in.conns.Buffers.Bytes(s.rest, int(s.restLen))
	}
	if decoder := s.decoder.State(); decoder != [5]uint64{} {
		d.Decoder = append(d.Decoder, decoder[:]...)
	}
}

// TakeOver restores the state that HandOver has described.
func (in *Reader) TakeOver(d *handover.Conn) error {
	rest, restOK := in.conns.Copied(d.In)
	message, messageOK := in.conns.Copied(d.Message)
	if !restOK || !messageOK {
		return errors.New("not enough memory to restore partially received client data")
	}
	s := &in.states[d.Slot]
	*s = state{
		rest: rest, restLen: uint16(len(d.In)),
		message: message, messageLen: uint32(len(d.Message)),
	}
	s.restoreFields(d)
	if len(d.Decoder) == 5 {
		s.decoder.Resume([5]uint64(d.Decoder))
	}
	return nil
}
