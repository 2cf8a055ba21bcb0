package rooms

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Prepare reports whether a member of a group should get a frame that has a type, and queues what must precede it.
// stamp is the frame's time.
func (s *Set) Prepare(slot uint32, c *conn.Conn, f *message.Frame, stamp int64) (wanted bool) {
	switch {
	case f.Type == message.TypeCount:
		return c.Queue.Dialect
	case c.Is(conn.FlagGuest), s.covered(slot, f.Group, stamp):
		return false
	case !f.Update || !c.Queue.Dialect:
		return true
	case f.User == s.Member(slot, f.Group):
		return false
	}
	// A dialect has no update, so the member leaves and joins again with the new info.
	leave := message.Frame{Type: message.TypeLeave, Group: f.Group, User: f.User}
	return s.offer(slot, leave.Tail())
}
