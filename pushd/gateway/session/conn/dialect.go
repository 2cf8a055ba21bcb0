package conn

import (
	"bytes"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
)

// DialectID returns the name by which a dialect knows a connection.
func (r *Records) DialectID(slot uint32, c *Conn) protocol.ConnID {
	return protocol.ConnID{ConnID: push.ConnID{Epoch: r.node.Epoch, Handle: r.Handle(slot)}, Opened: c.opened}
}

// AppName returns the name of a connection's application, or "".
func (r *Records) AppName(c *Conn) string {
	if a := r.node.Apps.At(c.Queue.App); a != nil {
		return a.Name
	}
	return ""
}

// GuestName stands in a tee, and as the sender of a message, for the first user of a dialect's connection, which opens without a user.
func (r *Records) GuestName(slot uint32, c *Conn) string {
	return r.AppName(c) + ":#" + r.DialectID(slot, c).String()
}

// Profile returns what SetProfile has kept.
func (r *Records) Profile(slot uint32) []byte { return r.profiles[slot] }

// SetProfile keeps a copy of what a dialect knows about a connection's user. An empty profile takes no memory.
func (r *Records) SetProfile(slot uint32, profile []byte) {
	if delete(r.profiles, slot); len(profile) == 0 {
		return
	}
	if r.profiles == nil {
		r.profiles = map[uint32][]byte{}
	}
	r.profiles[slot] = bytes.Clone(profile)
}
