package broker

import (
	"bytes"

	"github.com/pushfleet/pushfleet/pushd/message"
)

// Sequence decides which consecutive messages of a publisher may be in flight together without losing their order.
// Messages to one target take one path. Messages to different targets can have different owners, and a loop
// interleaves their fan-outs. Even two users can share a connection. The zero value is ready for use.
type Sequence struct {
	path    path
	toUsers bool
	several bool   // the last message had a list of targets
	target  []byte // otherwise its user or group; empty for everybody
}

// path is the way of a message to the loops.
type path uint8

const (
	direct path = iota
	viaOwner
	viaStore
)

// MayOvertake adds m to a sequence, and reports whether m could reach a client before an earlier message. If so, the
// caller must finish all its calls before it starts m.
func (p *Broker) MayOvertake(s *Sequence, m *message.Message) bool {
	next := Sequence{toUsers: m.User.Given() || len(m.Users) > 0, several: len(m.Users)+len(m.Groups) > 0, target: m.Group.Val}
	if next.toUsers {
		next.target = m.User.Val
	}
	switch {
	case p.stores(m):
		next.path = viaStore
	case p.Fleet != nil && p.Fleet.Any():
		next.path = viaOwner
	}
	ordered := s.staysBefore(&next)
	next.target = append(s.target[:0], next.target...)
	*s = next
	return !ordered
}

func (s *Sequence) staysBefore(next *Sequence) bool {
	switch {
	case s.path != next.path:
		return false
	case s.path == direct && s.toUsers: // a loop delivers to a user before it takes its next item
		return true
	case s.toUsers != next.toUsers:
		return false
	case s.path == viaStore: // a shard has one order for all its targets
		return true
	}
	return !s.several && !next.several && bytes.Equal(s.target, next.target)
}
