// Package rooms holds what a connection can have in a group beyond its membership: a pass, a name and info in a
// presence group, the member list, the last value, and a rate for publishing. A connection that uses none of these
// has no state here.
package rooms

import (
	"iter"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Node is what rooms need of the rest of the node.
type Node struct {
	// FromClient publishes a copy of a client's message, or refuses it with a code. It must not wait.
	FromClient func(sender push.Handle, m *message.Message) (code string, err error)
	// RefreshAnswers makes the node fetch the open answers of a group, and must not wait. It may be nil.
	RefreshAnswers func(group string)
	Look           Look // nil if the node has no store
}

// Set is the seats of a loop's connections.
type Set struct {
	conns   *conn.Records
	node    *conn.Core
	inbox   conn.Inbox // nil on a node that can have no store
	loop    *reactor.Loop
	queues  *queue.Set
	backend Node
	out     *output.Writer
	seats   map[uint32][]*seat // by slot
	reads   []*read            // of history
	lists
	rates
}

// seat is the state of one connection in one group.
//
//handover:checked
type seat struct {
	slot    uint32        `handover:"via Slot"`
	group   string        `handover:"via Seats"`
	pass    protocol.Pass `handover:"via Seats"`
	listing `handover:"via Seats"`

	released bool `handover:"rebuilt"` // see Release
}

// New returns a set without seats.
func New(r *conn.Records, inbox conn.Inbox, out *output.Writer) *Set {
	s := &Set{conns: r, node: r.Node(), inbox: inbox, loop: r.Loop, queues: r.Queues, out: out, seats: map[uint32][]*seat{}}
	s.audiences, s.waiting = map[string]*audience{}, map[*seat]struct{}{}
	return s
}

// Attach must be called before the loop runs.
func (s *Set) Attach(n Node) { s.backend = n }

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

// Passes yields the passes of a connection.
func (s *Set) Passes(slot uint32) iter.Seq[protocol.Pass] {
	return func(yield func(protocol.Pass) bool) {
		for _, st := range s.seats[slot] {
			if st.pass != (protocol.Pass{}) && !yield(st.pass) {
				return
			}
		}
	}
}

// Member returns the name that a pass gives a connection in a group, or "".
func (s *Set) Member(slot uint32, group string) string { return s.Pass(slot, group).Member }

// SetPass replaces the pass of a member of a group.
func (s *Set) SetPass(slot uint32, group string, p protocol.Pass) {
	if p != s.Pass(slot, group) {
		s.take(slot, group).pass = p
		s.conns.Changed(slot)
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

// Release empties the seat of a connection that has unsubscribed, but stays a member.
func (s *Set) Release(slot uint32, group string) {
	s.Leave(slot, group)
	s.take(slot, group).released = true
	s.conns.Changed(slot)
}

// Reopen reports whether this is the first subscription since Release.
func (s *Set) Reopen(slot uint32, group string) bool {
	st := s.find(slot, group)
	if st == nil || !st.released {
		return false
	}
	st.released = false
	return true
}

// offer queues a frame for one connection. It returns false if there is no memory.
func (s *Set) offer(slot uint32, tail []byte) bool {
	msg, buf, ok := s.node.Messages.New(len(tail), slab.Meta{At: s.node.Clock.Now()})
	if ok {
		copy(buf, tail)
		s.out.Offer(slot, s.conns.Conn(slot), msg, 0)
	}
	return ok
}
