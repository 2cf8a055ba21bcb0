package broker

import (
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// TellPresence sends join and leave frames to groups until stop is closed.
func (p *Broker) TellPresence(stop <-chan struct{}) {
	presence := &p.Router.Presence
	if !presence.Any() {
		return
	}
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
		b.begin(nil)
		for i := range changes {
			if !changes[i].Crowded { // the frames would grow with the square of the members
				b.arrival(&changes[i])
			}
		}
		b.post(p.Knobs.InboxWait.Get())
		p.release()
	}
}

// arrival adds a join or leave frame for a group. The frame is numbered and queued like a message.
func (b *batch) arrival(a *router.Arrival) {
	frame := struct {
		Type  string `json:"type"`
		Group string `json:"group"`
		User  string `json:"user"`
	}{"join", a.Group, a.User}
	if a.Left {
		frame.Type = "leave"
	}
	text, err := json.Marshal(frame)
	if err != nil {
		return // strings always encode
	}
	tail := text[1:] // the tail follows the sequence number
	msg, room, ok := b.p.Messages.New(len(tail), slab.Meta{At: b.at})
	if !ok {
		b.tally.Dropped[push.DropMemory]++
		return
	}
	copy(room, tail)
	b.toGroup(b.p.Router.Send([]byte(a.Group)), msg)
}
