package position

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
)

// recall is a request for the replay buffer of a client's previous node. Until the response arrives, new messages
// with a position wait in this node's replay buffer.
type recall struct {
	query       replay.Request
	last        string // the position that the client has sent
	incomplete  bool   // see Start
	timeoutMS   uint32 // see Start.Finish
	holdsOutput bool   // beyond helloWaitMax; see Start.mayOweGroupGap
	pausedUntil int64  // 0 if the output is not paused
}

// The hello waits for the recall, because only then do the owners route the client's groups to this node.
// helloWaitMax keeps a failed previous node from delaying the client further; a gap covers the remaining time.
const helloWaitMax = time.Second

func (t *Tracker) endPause(h push.Handle, r *recall) {
	if r != nil && r.pausedUntil != 0 {
		r.pausedUntil = 0
		t.out.Unpause(h)
	}
}

func (t *Tracker) endOverduePauses() {
	for h, r := range t.recalls {
		if t.loop.Now() >= r.pausedUntil && !r.holdsOutput {
			t.endPause(h, r)
		}
	}
}

func (t *Tracker) recalling(slot uint32) bool {
	return len(t.recalls) > 0 && t.recalls[t.conns.Handle(slot)] != nil
}

// startRecall sends the request.
func (t *Tracker) startRecall(slot uint32, r *recall) {
	h := t.conns.Handle(slot)
	t.recalls[h] = r
	r.pausedUntil = t.loop.Now() + int64(helloWaitMax)
	t.out.Pause(h)
	done := func(query *replay.Request, buffer *replay.Snapshot) {
		running := t.loop.Call(func() { t.finishRecall(h, query, buffer) })
		if !running {
			buffer.Release()
		}
	}
	if !t.others.Recall(r.query, done) {
		t.Announce(slot, nil, r.query.Groups)
		t.finishRecall(h, &r.query, nil)
	}
}

// finishRecall replays the missed messages. buffer is nil if no node has sent one.
func (t *Tracker) finishRecall(h push.Handle, query *replay.Request, buffer *replay.Snapshot) {
	r := t.recalls[h]
	delete(t.recalls, h)
	t.endPause(h, r)
	c := t.conns.At(h)
	if r == nil || c == nil || !c.Receiving() {
		buffer.Release()
		return
	}
	t.conns.UpdateClock()
	q := &replay.Resume{Groups: r.query.Groups, Poll: r.query.Poll, ResumesBroadcasts: r.query.ResumesBroadcasts}
	t.node.Router.ResumeFrom(query, buffer, q)
	furtherUser := !c.Is(conn.FlagResume)
	q.Gap = q.Gap || r.incomplete || furtherUser || t.node.Router.Activity.Missed(q, r.timeoutMS)
	slot := h.Slot()
	t.logs.updateSum(slot, c)
	start := t.startAt(slot, c, q.From())
	if !q.Gap && len(q.Messages) == 0 {
		t.out.Event(slot, c, protocol.Ping{Pos: start})
	}
	t.retries.watch(slot, q.Messages)
	t.brought.note(slot, q.Brought, t.loop.Now())
	t.replay(slot, c, q, r.last, start)
	t.stored.due.schedule(slot)
	t.conns.MarkDirty(slot)
}

// stopRecalls ends the waits for other nodes. A client whose position is still valid is asked to reconnect, and then
// resumes exactly. A gap would cost it the messages on the other node, and repeat those that are on their way here.
func (t *Tracker) stopRecalls() {
	for h, r := range t.recalls {
		if c := t.conns.At(h); c != nil && c.Is(conn.FlagResume) {
			t.out.End(h.Slot(), output.Graceful, push.CloseDrain, "upgrade while resuming from another node")
		}
		t.finishRecall(h, &r.query, nil)
	}
}
