package broker

import (
	"strconv"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// CountSender returns a function, for one goroutine, that sends a frame of message.TypeCount to a group's members on
// this node.
func (p *Broker) CountSender() func(group string, count int64) {
	b := p.newBatch()
	return func(group string, count int64) {
		p.acquire()
		defer p.release()
		if p.moved.Load() || p.draining.Load() {
			return
		}
		b.begin(p.Clock(), nil)
		frame := message.Frame{Type: message.TypeCount, Group: group, Data: strconv.AppendInt(nil, count, 10)}
		tail := frame.Tail()
		msg, buf, ok := p.Messages.New(len(tail), slab.Meta{At: b.at})
		if ok {
			copy(buf, tail)
			b.toGroup(p.Router.Send([]byte(group)), msg)
		} else {
			b.tally.Dropped[push.DropMemory]++
		}
		b.post()
	}
}
