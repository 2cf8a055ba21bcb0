package rooms

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Last says whether a subscriber gets a group's last value. The values are part of the handover format.
type Last uint8

// The choices.
const (
	LastNever  Last = iota
	LastIfAny       // the value, if there is one
	LastOrMiss      // the value, or a no_last frame
)

// SendLast queues a group's last value for a member, after the member list if the connection waits for that. The
// text so far of open answers follows.
func (s *Set) SendLast(slot uint32, group string, last Last) {
	if last == LastNever {
		if !s.conns.Conn(slot).Protocol().Polled { // a page can have kept its position without the text
			s.SendAnswers(slot, group)
		}
		return
	}
	if st := s.find(slot, group); st != nil && st.state != listDone {
		st.last = max(st.last, last)
		s.conns.Changed(slot)
		return
	}
	v, ok := s.node.Router.Retained.Get(group)
	if !ok && last == LastOrMiss {
		v.Tail = (&message.Frame{Type: message.TypeNoLast, Group: group}).Tail()
	}
	if v.Tail != nil {
		s.offerOrMiss(slot, v.Tail)
	}
	s.SendAnswers(slot, group)
}

// offerOrMiss queues a frame for one connection, which gets a gap if there is no memory.
func (s *Set) offerOrMiss(slot uint32, tail []byte) {
	if !s.offer(slot, tail) {
		s.queues.Miss(&s.conns.Conn(slot).Queue, push.DropMemory)
		s.conns.Dropped(slot, s.conns.Conn(slot), push.DropMemory)
		s.conns.MarkDirty(slot)
	}
}
