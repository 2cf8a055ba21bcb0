package broker

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// TellPresence sends join and leave frames to groups until stop is closed.
func (p *Broker) TellPresence(stop <-chan struct{}) {
	presence := &p.Router.Presence
	b := p.newBatch()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-presence.Changed():
		case <-timer.C:
		}
		changes, again := presence.Next()
		if !again.IsZero() {
			timer.Reset(time.Until(again))
		}
		if len(changes) == 0 || p.Fleet != nil && p.Fleet.Attend(changes) {
			continue
		}
		if p.draining.Load() {
			continue // all clients leave, and reconnect to other nodes
		}
		p.acquire()
		if p.moved.Load() {
			p.release()
			return
		}
		b.begin(p.Clock(), nil)
		for _, a := range changes { // in a crowded group, the frames would grow with the square of the members
			b.updateRoster(&message.RosterUpdate{Group: a.Group, Silent: a.Crowded, Crowded: a.StaysCrowded,
				Changes: []message.MemberChange{{User: a.User, Info: a.Info, Left: a.Left}}})
		}
		b.post()
		p.release()
	}
}

// updateRoster updates a member list, and adds its join and leave frames. They are numbered and queued like messages.
func (b *batch) updateRoster(u *message.RosterUpdate) {
	frames, stamp := b.p.Router.Rosters.Apply(u, b.at)
	for i := range frames {
		tail := frames[i].Tail()
		msg, room, ok := b.p.Messages.New(len(tail), slab.Meta{At: stamp})
		if !ok {
			b.tally.Dropped[push.DropMemory]++
			b.p.Router.Rosters.Invalidate(u.Group)
			return
		}
		copy(room, tail)
		b.toGroup(b.p.Router.SendTurn([]byte(u.Group)), msg)
	}
}
