package router

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Precopy sends the replay buffers and the state of groups to the next process, while the node serves.
type Precopy struct {
	r       *Router
	link    *handover.Link
	out     *slab.Outgoing
	copiers [shards]*replay.Copier
	groups  []groupTable
}

// NewPrecopy starts a copy. Until End, no replay buffer is deleted, because the format has no record for that.
func (r *Router) NewPrecopy(link *handover.Link, out *slab.Outgoing) *Precopy {
	r.copying.Store(true)
	t := &Precopy{r: r, link: link, out: out}
	r.eachShard(func(s *shard) {
		t.copiers[s.index] = s.buffers.NewCopier(link, out, func(dst []byte, u uint32) []byte { return s.appendName(dst, &s.users[u]) })
	})
	t.trackGroups()
	return t
}

// End cancels the copy.
func (t *Precopy) End() {
	t.r.copying.Store(false)
	for _, table := range t.groups {
		table.changes.Stop()
	}
}

// MarkStaying records that a connection is not handed over, so that the successor knows its client to be absent.
// A user's only connection needs no mark, because its buffer stays idle there. Call it before HandOver.
func (t *Precopy) MarkStaying(h push.Handle, head Link) {
	t.r.walk(h, head, func(s *shard, _ Link, e session) bool {
		_, sessions := s.holds(e.user, 0)
		if b, ok := s.bufferOf(e.user); ok && sessions > 1 {
			t.copiers[s.index].ClientLeaves(b)
		}
		return true
	})
}

// ringBytesPerSend is the size from which records are sent before the end of a round.
const ringBytesPerSend = 16 << 10

// Rings sends the replay buffers and groups that have changed since the last call. Messages may be published
// meanwhile. It reports its work to spend regularly, without holding a lock. It returns the number of
// records sent, and the number of replay buffers.
func (t *Precopy) Rings(spend func(handover.Work)) (sent, all int, err error) {
	groups, err := t.Groups(spend)
	if err != nil {
		return 0, 0, err
	}
	var progress replay.Progress
	named := t.out.Named()
	pause := func() {
		now := t.out.Named()
		spend(progress.Work + handover.Work(now-named)*handover.WorkMessage)
		progress.Work, named = 0, now
	}
	for i := range t.r.shards {
		for from := uint32(1); from != 0; pause() {
			t.r.shards[i].mu.Lock()
			from = t.copiers[i].Step(from, &progress)
			t.r.shards[i].mu.Unlock()
			if t.link.Waiting() < ringBytesPerSend {
				continue
			}
			if err := t.link.Flush(); err != nil {
				return 0, 0, err
			}
		}
	}
	return groups + progress.Sent, progress.Checked, t.link.Flush()
}

// Rest is Rings at full speed.
func (t *Precopy) Rest() error {
	_, _, err := t.Rings(handover.Unpaced)
	return err
}

// HandOver sends the last changes and all remaining state. Publishing must have stopped.
func (t *Precopy) HandOver() error {
	if err := t.Rest(); err != nil {
		return err
	}
	r, link, start := t.r, t.link, uint32(0)
	r.eachShard(func(s *shard) { start = max(start, s.buffers.Start()) })
	saved := handover.Router{Start: start, RetainedEvicted: r.Retained.Evicted()}
	r.Activity.HandOver(&saved)
	if err := link.Put(handover.KindRouter, handover.Encode(&saved)); err != nil {
		return err
	}
	err := r.Rosters.HandOver(func(record handover.Enc) error {
		return link.Put(handover.KindRouter, handover.Encode(&handover.Router{Roster: record}))
	})
	if err != nil {
		return err
	}
	if _, err := t.Groups(handover.Unpaced); err != nil {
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
