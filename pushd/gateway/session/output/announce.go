package output

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// Announce holds back a connection's output until the other nodes know of its users and groups.
// So a client that has its hello or ok can be reached from every node.
func (o *Writer) Announce(slot uint32, users, groups []string) {
	if o.Others == nil {
		return
	}
	to := o.Handle(slot)
	if o.Others.Announce(users, groups, func(sure bool) { o.Loop.Call(func() { o.announced(to, sure) }) }) {
		o.unknown[to]++
	}
}

func (o *Writer) announced(to push.Handle, sure bool) {
	if o.unknown[to]--; o.unknown[to] <= 0 {
		delete(o.unknown, to)
	}
	if c := o.At(to); c != nil {
		if !sure {
			o.Event(to.Slot(), c, protocol.Gap{})
		}
		o.MarkDirty(to.Slot())
	}
}

// mute tells that announce holds a connection back.
func (o *Writer) mute(slot uint32, c *conn.Conn) bool {
	return len(o.unknown) > 0 && c.State == conn.StateOpen && o.unknown[o.Handle(slot)] > 0
}
