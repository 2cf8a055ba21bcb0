package message

import "github.com/pushfleet/pushfleet/internal/api/push"

// checkReplace returns an *Error unless an edit names one stored message, and changes only what an edit can change.
func (m *Message) checkReplace() error {
	switch {
	case !m.ID.Given():
		return BadField("replace needs the id of a stored message")
	case !m.User.Given() && !m.Group.Given():
		return BadField("replace needs one user or one group; send a separate edit for each")
	case m.Class != push.ClassStored:
		return BadField("only a message of the class stored can be replaced; leave the class out")
	case m.TTL != 0 || m.AckTimeout != 0 || m.Key.Given() || m.Retain:
		return BadField("replace cannot be combined with ttl, ack_timeout, key or retain; the message keeps its expiry")
	}
	return nil
}
