// Package rooms holds what a connection can have in a group beyond its membership: a pass, a name and info in a
// presence group, the member list, the last value, and a rate for publishing. A connection that uses none of these
// has no state here.
package rooms

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Node is what rooms need of the rest of the node.
type Node struct {
	// VerifySubscription checks a subscription token; nil if the node has no keys.
	VerifySubscription func(token string, waited time.Duration) (auth.Subscription, error)
	// FromClient publishes a copy of a client's message, or refuses it with a code. It must not wait.
	FromClient func(*message.Message) (code string, err error)
	Look       Look // nil if the node has no store
}

// Set is the seats of a loop's connections.
type Set struct {
	*conn.Records
	Node
	out   *output.Writer
	seats map[uint32][]*seat // by slot
	reads []*read            // of history
	lists
	rates
}

// seat is the state of one connection in one group.
type seat struct {
	slot  uint32
	group string
	pass  protocol.Pass
	listing
}

// New returns a set without seats.
func New(r *conn.Records, out *output.Writer) *Set {
	s := &Set{Records: r, out: out, seats: map[uint32][]*seat{}}
	s.audiences, s.waiting = map[string]*audience{}, map[*seat]struct{}{}
	recordDrop := r.Queues.OnDrop
	r.Queues.OnDrop = func(slot uint32, msg slab.Ref, why push.DropReason) {
		recordDrop(slot, msg, why)
		s.dropped(slot, msg)
	}
	return s
}

func (s *Set) find(slot uint32, group string) *seat {
	for _, st := range s.seats[slot] {
		if st.group == group {
			return st
		}
	}
	return nil
}

// take returns a seat, and creates it if necessary.
func (s *Set) take(slot uint32, group string) *seat {
	st := s.find(slot, group)
	if st == nil {
		st = &seat{slot: slot, group: group}
		s.seats[slot] = append(s.seats[slot], st)
	}
	return st
}

// Pass returns the pass with which a connection is in a group, or the zero value.
func (s *Set) Pass(slot uint32, group string) protocol.Pass {
	if st := s.find(slot, group); st != nil {
		return st.pass
	}
	return protocol.Pass{}
}

// Member returns the name that a pass gives a connection in a group, or "".
func (s *Set) Member(slot uint32, group string) string { return s.Pass(slot, group).Member }

// SetPass replaces the pass of a member of a group.
func (s *Set) SetPass(slot uint32, group string, p protocol.Pass) {
	if p != s.Pass(slot, group) {
		s.take(slot, group).pass = p
		s.Changed(slot)
	}
}

// Leave forgets a connection's seat in a group, or all its seats if the name is empty.
func (s *Set) Leave(slot uint32, group string) {
	if len(s.seats) == 0 {
		return
	}
	s.seats[slot] = slices.DeleteFunc(s.seats[slot], func(st *seat) bool {
		leaves := group == "" || st.group == group
		if leaves {
			s.stopListing(st)
		}
		return leaves
	})
	if len(s.seats[slot]) == 0 {
		delete(s.seats, slot)
	}
}

// offer queues a frame for one connection. It returns false if there is no memory.
func (s *Set) offer(slot uint32, tail []byte) bool {
	msg, room, ok := s.Messages.New(len(tail), slab.Meta{At: s.Clock.Now()})
	if ok {
		copy(room, tail)
		s.out.Offer(slot, &s.Conns[slot], msg, 0)
	}
	return ok
}
