package broker

import (
	"context"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/gateway/answers"
	"github.com/pushfleet/pushfleet/pushd/memory/keyed"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// Streamed answers are described in package answers.

// CheckChunk follows Check and Admit for a chunk. It may have to ask other nodes, and then calls beforeWait first, which
// must end the caller's batch. The error is a *message.Error or a *pushdapi.Error.
func (p *Broker) CheckChunk(ctx context.Context, m *message.Message, beforeWait func()) error {
	if !p.Router.Answers.Ready(m) {
		if p.hasPeers() {
			beforeWait()
		}
		if err := p.openAnswer(ctx, m); err != nil {
			return err
		}
	}
	return p.Router.Answers.Check(m, p.Knobs.MessageBytes.Get())
}

var errNoPartner = &pushdapi.Error{Status: http.StatusServiceUnavailable, Code: push.DropUnreachable.String(),
	Message: "the nodes that hold or should hold the answer have not responded: retry"}

// openAnswer makes this node and one other node hold the answer of a chunk.
func (p *Broker) openAnswer(ctx context.Context, m *message.Message) error {
	table, key := p.Router.Answers, answers.Key{Group: string(m.Group.Val), ID: string(m.ID.Val)}
	if p.hasPeers() && p.Holders.HasLastRelease() {
		return &pushdapi.Error{Status: http.StatusConflict, Code: "too_old", Message: "a node runs release " + build.Oldest + ", which has no streamed answers: upgrade all nodes first"}
	}
	if !table.Knows(key) && m.Chunk.Number != 1 { // this node may have started after the answer
		complete := p.fetchAnswer(ctx, key)
		if !complete && !table.Knows(key) && m.Chunk.Number != 0 {
			return errNoPartner
		}
	}
	known := table.Knows(key)
	if err := table.Begin(m); err != nil {
		return err
	}
	if !p.holdAnswer(ctx, key, known) || !p.findPartner(ctx, key) {
		return errNoPartner
	}
	return nil
}

// addChunk publishes a chunk that has passed CheckChunk, and after the last one the finished message.
func (in *intake) addChunk(s *message.Message) {
	finished, ok := in.p.Router.Answers.Take(s, &in.chunk)
	if !ok {
		in.drop(s, nil, push.DropDuplicate)
		return
	}
	in.toMany(&in.chunk)
	if finished != nil {
		in.toMany(finished)
	}
}

// noteChunk adds a chunk to its answer, before it goes to the members. It reports whether they have had it.
func (b *batch) noteChunk(s *message.Message) (repeat bool) {
	verdict := b.p.Router.Answers.Arrived(s)
	if verdict.Lacks {
		group := string(s.Group.Val)
		if b.p.Router.GroupSize(group) > 0 || b.p.Router.Answers.Holds(group) {
			b.p.RefreshAnswers(group, nil)
		}
	}
	return verdict.Repeat
}

// markOf returns the ID of a message in the logs. All attempts to send a chunk have one ID, so that the positions of the
// logs agree whichever attempt has arrived.
func (b *batch) markOf(s *message.Message) uint64 {
	if !s.Chunk.IsFrame {
		return b.nextMark()
	}
	key := keyed.Key{uint64(s.Chunk.Began), uint64(s.Chunk.Number)}
	return max(1, key.Sum(s.ID.Val))
}

// SweepAnswers ends abandoned and deleted answers, and replaces lost partners, until stop is closed.
func (p *Broker) SweepAnswers(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // ends with the sweeps
		<-stop
		cancel()
	}()
	for {
		select {
		case <-stop:
			return
		case <-pulse.After(time.Second):
		}
		work := p.Router.Answers.Sweep(p.peers())
		inParallel(work.Doubted, func(key answers.Key) { p.holdAnswer(ctx, key, true) })
		inParallel(work.Unpaired, func(key answers.Key) { p.findPartner(ctx, key) })
		inParallel(work.Endings, func(e answers.Ending) { p.publishEnding(ctx, e) })
	}
}

// publishEnding stores the text first, because the frame tells the other holders that the answer has ended.
func (p *Broker) publishEnding(ctx context.Context, e answers.Ending) {
	if e.Finished != nil && p.wasFinished(ctx, e.Key) { // while this node was cut off
		p.Router.Answers.Published(e.Key)
		return
	}
	for _, m := range []*message.Message{e.Finished, e.Frame} {
		if m == nil {
			continue
		}
		if stores(m) && !p.HasStore() {
			m.Class = push.ClassNormal
		}
		if _, err := p.Publish(ctx, Options{}, m); err != nil {
			return // the next sweep tries again
		}
	}
	p.Router.Answers.Published(e.Key)
}
