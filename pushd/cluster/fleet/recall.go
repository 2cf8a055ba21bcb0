package fleet

import (
	"bytes"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Fields of a query for a replay buffer.
const (
	fieldUser = iota + 1
	fieldEpoch
	fieldAfter
	fieldGroup
	fieldPoll
	_
	fieldGroupLog // a query of package grouplog instead
	_
	_
	fieldFollower
	fieldResumesBroadcasts
)

// Fields of the response: the last group messages that the gateway has seen, and the records of a replay.Snapshot.
const (
	fieldSeen = iota + 1
	fieldMessage
	fieldRing
	fieldForgotten // the position is from this node, but only its standby can still know it
)

// Recall is described at conn.Others.
func (f *Fleet) Recall(q replay.Request, done func(*replay.Request, *replay.Snapshot)) bool {
	if !f.linked.Load() {
		return false
	}
	f.doSoon(func() { f.recallFrom(q.Gateway(), &q, done) })
	return true
}

// recallFrom asks the node with an epoch. If that node does not subscribe to the user, it asks all that do.
func (f *Fleet) recallFrom(epoch string, q *replay.Request, done func(*replay.Request, *replay.Snapshot)) {
	groups := f.namesOf(nil, q.Groups)
	var held routing.Held
	f.core.Recall(&routing.Recall{Name: f.userName(q.User), Epoch: epoch, Query: encodeQuery(q),
		Cut: func() {
			held = f.core.Held(f.userName(q.User), q.Gateway())
			f.gateway.Add(func() { f.router.Cut(q) })
		},
		Done: func(buffers [][]byte, exact bool) {
			if epoch != "" && held.Heads == nil && len(buffers) == 1 && bytes.Equal(buffers[0], forgotten()) {
				f.recallFrom("", q, done)
				return
			}
			finish := func(confirmed bool) {
				last := f.core.LastGroupMessages(groups)
				f.gateway.Add(func() { done(q, f.bestBuffer(q, f.heldSnapshot(q, held), buffers, last, exact && confirmed)) })
			}
			if !f.core.Await(groups, finish) {
				finish(true)
			}
		}})
}

func forgotten() (e handover.Enc) {
	e.Uint(fieldForgotten, 1)
	return e
}

// bestBuffer decodes the replay buffers that other nodes have sent, and returns the most complete one or nil. own is
// from the log that this node holds, and may be nil.
func (f *Fleet) bestBuffer(q *replay.Request, own *replay.Snapshot, buffers [][]byte, last []routing.GroupMessage, exact bool) *replay.Snapshot {
	best := own
	for _, buffer := range buffers {
		m, seen := f.readBuffer(buffer)
		if m == nil || m.User != q.User || best != nil && !m.Better(best, q) {
			m.Release()
			continue
		}
		best.Release()
		best = m
		for i, g := range last { // such a message may have been on its way to the other gateway
			if i == 0 && q.ResumesBroadcasts {
				continue
			}
			if g.At != 0 && i >= len(seen) || i < len(seen) && g.Differs(seen[i]) {
				m.NoteFanOut(f.now() - g.At)
			}
		}
	}
	if best != nil && !exact {
		best.AddHole()
	}
	return best
}

func (f *Fleet) readBuffer(buffer []byte) (m *replay.Snapshot, seen []uint64) {
	in := f.router.NewDecoder()
	defer in.Close()
	for r := handover.Read(buffer); r.Next() && m == nil; {
		switch r.Num {
		case fieldSeen:
			seen = r.List(nil)
		case fieldMessage:
			_, _ = in.Take(handover.KindMessage, r.Raw) // without memory it becomes a gap
		case fieldRing:
			m, _ = in.Take(handover.KindRing, r.Raw) // likewise
		}
	}
	return m, seen
}

// respond reads a log after the messages that have arrived so far.
func (f *Fleet) respond(t routing.Ticket, read func() []byte) {
	f.gateway.Add(func() {
		response := read()
		f.locked(func() { f.core.ReplayRead(t, response) })
	})
}

func (h host) ReadReplay(t routing.Ticket, query []byte) {
	if log := groupLogQuery(query); log != nil {
		held := h.heldGroup(grouplog.GroupOf(log))
		h.respond(t, func() []byte {
			return h.router.Logs.AnswerHeld(log, h.Epoch, h.answerMax(), held, h.router.Logs.Answer(log, h.Epoch, h.answerMax()))
		})
		return
	}
	q := decodeQuery(query)
	var seen []uint64
	for _, g := range h.core.LastGroupMessages(h.namesOf(nil, q.Groups)) {
		seen = append(seen, g.Tag)
	}
	held := h.core.Held(h.userName(q.User), q.Gateway())
	h.respond(t, func() []byte { return h.writeBuffer(&q, held, seen) })
}

func (f *Fleet) answerMax() int64 { return min(f.Knobs.Bytes.Get()/2, bufferMax) }

// writeBuffer returns nil if the position is not known here. Messages beyond half of link.bytes_max
// are left out, and become a gap.
func (f *Fleet) writeBuffer(q *replay.Request, held routing.Held, seen []uint64) (buffer []byte) {
	s := f.router.Snapshot(q)
	if s == nil {
		s = f.heldSnapshot(q, held)
	}
	switch {
	case s == nil && q.Epoch == f.Epoch:
		return forgotten()
	case s == nil:
		return nil
	}
	defer s.Release()
	var e handover.Enc
	e.List(fieldSeen, seen...)
	s.Encode(q.Epoch, func(kind handover.Kind, record handover.Enc) {
		switch {
		case kind == handover.KindRing:
			e.Bytes(fieldRing, record)
			buffer = e
		case int64(len(e)+len(record)) <= f.answerMax():
			e.Bytes(fieldMessage, record)
		}
	})
	return buffer
}

// bufferMax keeps an answer well within the largest frame.
const bufferMax = 16 << 20

func encodeQuery(q *replay.Request) []byte {
	var e handover.Enc
	e.Text(fieldUser, q.User)
	e.Text(fieldEpoch, q.Epoch)
	e.Uint(fieldAfter, uint64(q.After))
	for _, g := range q.Groups {
		e.Text(fieldGroup, g)
	}
	if q.Follower {
		e.Uint(fieldFollower, 1)
	}
	if q.ResumesBroadcasts {
		e.Uint(fieldResumesBroadcasts, 1)
	}
	if q.Poll {
		e.Uint(fieldPoll, 1)
	}
	return e
}

func decodeQuery(query []byte) (q replay.Request) {
	for r := handover.Read(query); r.Next(); {
		switch r.Num {
		case fieldUser:
			q.User = r.Text()
		case fieldEpoch:
			q.Epoch = r.Text()
		case fieldAfter:
			q.After = uint32(r.Uint)
		case fieldGroup:
			q.Groups = append(q.Groups, r.Text())
		case fieldFollower:
			q.Follower = true
		case fieldResumesBroadcasts:
			q.ResumesBroadcasts = true
		case fieldPoll:
			q.Poll = true
		}
	}
	return q
}
