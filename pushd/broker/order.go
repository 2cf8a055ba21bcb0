package broker

import (
	"bytes"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Sequence decides which consecutive messages of a publisher may be in flight together without losing their order.
// Messages to one target take one path. Messages to different targets can have different owners, and a loop
// interleaves their fan-outs. Between two users, only a connection that they share can observe the order.
// The zero value is ready for use.
type Sequence struct {
	path    path
	toUsers bool
	several bool   // the last message had a list of targets
	target  []byte // otherwise its user or group; empty for everybody

	shared *partition.Set // the result of Fleet.SharedUsers, if the last message went to the owner of a single user
	sharer partition.Name // the user of shared who may have a message in flight; 0 for none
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
	case stores(m):
		next.path = viaStore
	case p.Fleet != nil && p.Fleet.Any():
		next.path = viaOwner
	}
	if next.path == viaOwner && next.toUsers && !next.several {
		next.noteSharing(p.Fleet.SharedUsers())
	}
	ordered := s.staysBefore(&next)
	if ordered && next.sharer == 0 {
		next.sharer = s.sharer
	}
	next.target = append(s.target[:0], next.target...)
	*s = next
	return !ordered
}

func (s *Sequence) noteSharing(shared *partition.Set) {
	s.shared = shared
	name := partition.NameOf(false, s.target)
	if shared != nil && shared.Has(name.Partition()) {
		s.sharer = name
	}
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
	case s.shared != next.shared: // the earlier users were checked against another set
		return false
	case s.shared != nil:
		return s.sharer == 0 || next.sharer == 0 || s.sharer == next.sharer
	}
	return !s.several && !next.several && bytes.Equal(s.target, next.target)
}
