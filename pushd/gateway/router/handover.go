package router

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// HandOver sends the last changes and all remaining state. Publishing must have stopped.
func (t *Precopy) HandOver() error {
	r, link := t.r, t.link
	if _, err := t.Changes(handover.Unpaced); err != nil {
		return err
	}
	err := r.Answers.HandOver(func(record []byte) error {
		return link.Put(handover.KindRouter, handover.Encode(&handover.Router{Answer: record}))
	})
	if err != nil {
		return err
	}
	saved := handover.Router{RetainedEvicted: r.Retained.Evicted()}
	r.Logs.HandOver(&saved)
	if err := link.Put(handover.KindRouter, handover.Encode(&saved)); err != nil {
		return err
	}
	err = r.Rosters.HandOver(func(record handover.Enc) error {
		return link.Put(handover.KindRouter, handover.Encode(&handover.Router{Roster: record}))
	})
	if err != nil {
		return err
	}
	return r.Presence.handOver(link)
}

// guestRecord is a KindGuest record.
//
//handover:record
type guestRecord struct {
	group string    `handover:"1"`
	user  string    `handover:"2"`
	info  string    `handover:"4"`
	left  time.Time `handover:"3,ms,omitempty"` // zero while the user has a connection
}

// handOver tells of whom groups know that they are there: their connections are
// counted again by the successor.
func (p *Presence) handOver(link *handover.Link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for group, there := range p.groups {
		for user, g := range there {
			if !g.told {
				continue
			}
			saved := guestRecord{group: group, user: user, info: g.toldInfo}
			if g.conns == 0 {
				saved.left = g.left
			}
			var e handover.Enc
			saved.Append(&e)
			if err := link.Put(handover.KindGuest, e); err != nil {
				return err
			}
		}
	}
	return nil
}
