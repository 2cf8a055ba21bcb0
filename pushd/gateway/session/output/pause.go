package output

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// Pause holds back all output of an open connection until the matching call of Unpause. Calls can be nested.
func (o *Writer) Pause(h push.Handle) { o.paused[h]++ }

// Unpause undoes one call of Pause. It must be called even if the connection has closed.
func (o *Writer) Unpause(h push.Handle) {
	o.paused[h]--
	if o.paused[h] <= 0 {
		delete(o.paused, h)
	}
	if o.conns.At(h) != nil {
		o.conns.MarkDirty(h.Slot())
	}
}

// Paused returns the number of connections that are paused.
func (o *Writer) Paused() int { return len(o.paused) }

// IsPaused reports whether the output of a connection is held back.
func (o *Writer) IsPaused(slot uint32, c *conn.Conn) bool {
	return len(o.paused) > 0 && c.State() == conn.StateOpen && o.paused[o.conns.Handle(slot)] > 0
}
