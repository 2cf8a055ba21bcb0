package publish

import (
	"encoding/json"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// TellPresence tells groups who comes and who goes, until stop is closed.
func (p *Publisher) TellPresence(stop <-chan struct{}) {
	who := &p.Router.Presence
	if !who.Any() {
		return
	}
	b := p.newBatch()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-who.Changed():
		case <-timer.C:
		}
		news, again := who.Next()
		if !again.IsZero() {
			timer.Reset(time.Until(again))
		}
		if len(news) == 0 || p.Fleet != nil && p.Fleet.Attend(news) {
			continue
		}
		if p.draining.Load() {
			continue // all go; to come back elsewhere
		}
		p.acquire()
		if p.moved.Load() {
			p.release()
			return
		}
		b.begin(nil)
		for i := range news {
			if !news[i].Crowded { // every member would be told of every other
				b.arrival(&news[i])
			}
		}
		b.post(p.Knobs.InboxWait.Get())
		p.release()
	}
}

// arrival is a frame to a group: numbered and queued as a message, without data.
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
		return // there is no such string
	}
	tail := text[1:] // behind the number
	msg, room, ok := b.p.Messages.New(len(tail), slab.Meta{At: b.at})
	if !ok {
		b.tally.Dropped[push.DropMemory]++
		return
	}
	copy(room, tail)
	b.toGroup([]byte(a.Group), msg)
}
