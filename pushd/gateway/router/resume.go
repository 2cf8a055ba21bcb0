package router

import (
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Resume asks a Login to make its user resumable, and is filled by it.
type Resume struct {
	Ask    bool     // the client told a position
	Epoch  bool     // which is of this node and this start of it
	After  uint32   // the position
	Groups []string // that the client is in
	Poll   bool

	// Filled by Login, and by Back.
	Messages []Replay // newer than After, oldest first; one reference each is the caller's
	Gap      bool     // something after After is not among them, or After is not known here
	Pos      uint32   // the newest position; messages routed to the connection have later ones

	from uint32 // the position before Messages
	absence
}

// From is the position to resume from as long as none of Messages has come.
func (q *Resume) From() uint32 {
	if len(q.Messages) > 0 {
		return q.from
	}
	return q.Pos
}

// Replay is a message held for a user.
type Replay struct {
	Msg slab.Ref
	Pos uint32
}

// resume makes a user resumable and says what it missed. again is true if the
// user was logged in on the connection before: then it missed nothing.
func (s *shard) resume(u uint32, q *Resume, again bool) {
	if q == nil {
		return
	}
	i := s.makeRing(u)
	if i == 0 {
		q.Pos, q.Messages, q.Gap = 0, nil, true
		return
	}
	g := &s.rings[i]
	if g.count > 0 {
		s.touch(i)
	}
	if !again {
		s.listen(i, q)
	}
	q.Pos, q.Messages, q.Gap = g.pos, nil, false
	switch {
	case again || !q.Ask:
	case !q.Epoch || int32(g.pos-q.After) < 0:
		q.Gap = true
	default:
		s.replay(g, q.After, q)
	}
}

// replay fills q with what is behind a position.
func (s *shard) replay(g *ring, after uint32, q *Resume) {
	missed, late, holes := s.collect(g, after, g.pos)
	q.Messages, q.Gap = missed, late || holes || g.lacks(after)
	if len(missed) > 0 {
		q.from = missed[0].Pos - 1
	}
	q.endAt(g.pos)
}

// lacks reports whether the ring has dropped the message after a position.
func (g *ring) lacks(after uint32) bool {
	return cursor.Replay(int64(int32(after-g.first()))) == cursor.Gap
}

// endAt leaves the client behind all that he is told of.
func (q *Resume) endAt(pos uint32) {
	if q.Pos = pos; len(q.Messages) > 0 {
		q.Messages[len(q.Messages)-1].Pos = pos
	}
}

// Missed returns what was routed to the first user of h after position after
// and before position before, and has not reached the connection: publishers
// take positions under the shard's lock, but their deliveries may overtake each
// other or be refused by a full inbox. One reference of each message is the
// caller's. gap tells that some of it is not held any more.
//
// Only the loop that owns h may call it.
func (r *Router) Missed(h push.Handle, head Link, after, before uint32) (missed []Replay, gap bool) {
	r.walk(h, head, func(s *shard, _ Link, e session) bool {
		i := s.users[e.user].ring
		if i == 0 {
			return false
		}
		g := &s.rings[i]
		if int32(g.base-after) > 0 {
			after = g.base // nothing was before
		}
		missed, gap, _ = s.collect(g, after, before-1)
		gap = gap || g.lacks(after) && int32(before-after) > 1
		return false
	})
	return missed, gap
}

// Continue returns the rest of a replay: the messages for the first user of h after a position.
// Only the loop that owns h may call it.
func (r *Router) Continue(h push.Handle, head Link, after uint32) *Resume {
	q := &Resume{Pos: after}
	r.walk(h, head, func(s *shard, _ Link, e session) bool {
		if i := s.users[e.user].ring; i != 0 {
			s.replay(&s.rings[i], after, q)
		} else {
			q.Gap = true
		}
		return false
	})
	return q
}

// collect retains the messages on the way from one position up to another. late tells that the
// time of one was up.
func (s *shard) collect(g *ring, after, upto uint32) (out []Replay, late, holes bool) {
	if after == upto {
		return nil, false, false
	}
	now, way := s.r.clock(), reader{pos: g.first(), after: after}
	for i := g.head; i != 0 && int32(upto-way.pos) > 0; i = s.nodes[i].next {
		switch n := &s.nodes[i]; {
		case !way.meets(n):
		case n.msg == 0:
			holes = true
		case expired(s.r.msgs.Meta(n.msg).Deadline, now):
			late = true
		default:
			s.r.msgs.Retain(n.msg, 1)
			out = append(out, Replay{n.msg, way.pos})
		}
	}
	return out, late, holes
}
