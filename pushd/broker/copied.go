package broker

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// rememberCopied records the ID of a message that this node has copied from another node's log. A publisher's retry
// would otherwise reach a client that has moved here a second time.
func (p *Broker) rememberCopied(name recent.Name, tail []byte, at uint32) {
	window := p.Knobs.DedupWindow.Get()
	var m message.Message
	if window == 0 || message.ParseTail(tail, &m) != nil || !m.ID.Given() {
		return
	}
	b, kind := batch{p: p}, targetGroup
	if name.IsUser {
		kind = targetUser
	}
	p.dedup.remember(max(1, b.sum([]byte(name.Text), m.ID.Val)), kind, at, uint32(window/time.Millisecond))
}
