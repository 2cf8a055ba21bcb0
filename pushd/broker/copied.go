package broker

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
)

// rememberCopied records the ID of a group message that this node has copied from another node's log for a client
// that has moved here. A publisher's retry would otherwise reach that client a second time.
//
// Members that joined more than safe ago may lack the message. If there are any, the retry must pass.
func (p *Broker) rememberCopied(group string, tail []byte, at uint32, safe time.Duration) {
	window := p.Knobs.DedupWindow.Get()
	if window == 0 || !p.Router.GroupIsNewer(group, safe) {
		return
	}
	var m message.Message
	if message.ParseTail(tail, &m) != nil || !m.ID.Given() {
		return
	}
	b := batch{p: p}
	_, seen := p.dedup.remember(max(1, b.sum(m.Group.Val, m.ID.Val)), targetGroup, at, uint32(window/time.Millisecond))
	if !seen && p.Router.Activity.RecentlyEmptied(m.Group.Val) {
		p.Router.Activity.AssumeSent(group) // a former member that resumes gets a gap in place of the retry
	}
}
