package link

import "encoding/binary"

// This file adapts frames to a carrier that several fleets may share and that limits the size of a
// message. A frame that is too large travels in fragments, each with this head, little-endian:
//
//	kindFragment (1) | 0 (1) | fleet tag (2) | number of the frame (4) | offset (4) | frame size (4)
const (
	kindFragment = 2 // in the place of a frame's version
	fragmentHead = 16
	tagAt        = 2

	assembledMax = 64 << 20 // bytes of a frame
	sendersMax   = 256      // with an incomplete frame
)

// Sender sends the frames of one link. It is not safe for concurrent use.
type Sender struct {
	Send func(message []byte) error // must not keep the message

	number   uint32
	fragment []byte
}

// Put marks a frame with a fleet's tag and sends it, in fragments if it has more than limit bytes.
// The tag 0 stands for any fleet, and a limit of 0 for none.
func (s *Sender) Put(frame []byte, tag uint16, limit int) error {
	le := binary.LittleEndian
	le.PutUint16(frame[tagAt:], tag)
	if len(frame) <= limit || limit <= fragmentHead {
		return s.Send(frame)
	}
	s.number++
	for at := 0; at < len(frame); at += limit - fragmentHead {
		b := le.AppendUint16(append(s.fragment[:0], kindFragment, 0), tag)
		b = le.AppendUint32(le.AppendUint32(le.AppendUint32(b, s.number), uint32(at)), uint32(len(frame)))
		s.fragment = append(b, frame[at:min(len(frame), at+limit-fragmentHead)]...)
		if err := s.Send(s.fragment); err != nil {
			return err
		}
	}
	return nil
}

// Receiver undoes Sender.Put for all links of a node. It is not safe for concurrent use.
type Receiver struct {
	partial map[string]*partialFrame // by sender
}

type partialFrame struct {
	number uint32
	b      []byte
}

// Take returns the frame that a message completes, or nil. It drops messages with the tag of
// another fleet, and a frame of which a fragment is missing: the link sends that frame again.
func (r *Receiver) Take(from string, message []byte, tag uint16) []byte {
	le := binary.LittleEndian
	if len(message) < fragmentHead {
		return nil
	}
	if other := le.Uint16(message[tagAt:]); other != 0 && other != tag {
		return nil
	}
	if message[0] != kindFragment {
		return message
	}
	number, at, size := le.Uint32(message[4:]), int(le.Uint32(message[8:])), int(le.Uint32(message[12:]))
	p := r.partial[from]
	if at == 0 {
		if r.partial == nil || len(r.partial) >= sendersMax {
			r.partial = map[string]*partialFrame{}
		}
		p = &partialFrame{number: number}
		r.partial[from] = p
	}
	if p == nil || p.number != number || len(p.b) != at || size > assembledMax || at+len(message)-fragmentHead > size {
		delete(r.partial, from)
		return nil
	}
	p.b = append(p.b, message[fragmentHead:]...)
	if len(p.b) < size {
		return nil
	}
	delete(r.partial, from)
	return p.b
}
