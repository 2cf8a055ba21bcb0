package answers

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
)

// Ending is an answer that this node must end in place of its back end.
type Ending struct {
	Key
	Frame    *message.Message
	Finished *message.Message // nil if the answer was deleted, or has no text
}

// Work is what a sweep leaves to its caller.
type Work struct {
	Endings  []Ending // each is returned again until Published
	Unpaired []Key    // answers that need another partner
	Doubted  []Key    // answers that the node must fetch again
}

// Sweep ends the abandoned and the deleted answers, and forgets old ones. peers are the other nodes that this node
// reaches. Call it about once a second.
func (t *Table) Sweep(peers []string) (w Work) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	var open []*answer
	for _, ofGroup := range t.open {
		open = append(open, ofGroup...)
	}
	for _, a := range open {
		t.checkDeleted(a)
		if a.isOpen() {
			t.checkIdle(a, now.Sub(a.Touched))
		}
		if t.all[a.Key] == a && a.isOpen() && a.Pairs && len(peers) > 0 && !slices.Contains(peers, a.Partner) {
			w.Unpaired = append(w.Unpaired, a.Key)
		}
		if t.all[a.Key] == a && a.isOpen() && a.Listens && !a.Held && a.Count > 0 {
			w.Doubted = append(w.Doubted, a.Key)
		}
	}
	for _, a := range t.owed {
		t.checkDeleted(a)
		if !a.EndShown || a.Writes || now.Sub(a.Touched) >= partnerDelay {
			w.Endings = append(w.Endings, a.ending())
		}
	}
	t.forgetEnded(now)
	return w
}

func (t *Table) checkIdle(a *answer, idle time.Duration) {
	limit := t.Knobs.Idle.Get()
	switch {
	case a.Held && a.Count > 0 && (a.Writes && idle >= limit || idle >= limit+partnerDelay):
		last := max(a.Count, a.Passed) + 1
		a.Incomplete, a.Abandoned, a.Count, a.Writes = true, true, last, true
		t.end(a, last)
		t.owe(a)
	case idle >= limit+announceEvery+2*partnerDelay && (!a.Listens || a.Count == 0), a.Held && a.Count == 0 && idle >= limit: // its holders are gone, or no chunk was accepted
		t.close(a)
		delete(t.all, a.Key)
	}
}

func (a *answer) ending() Ending {
	frame := message.Message{Group: message.NewText(a.Group), ID: message.NewText(a.ID), Data: []byte(`""`)}
	frame.Chunk = message.Chunk{IsFrame: true, Number: a.Last, Append: true, Done: true, Incomplete: true, Stored: a.Stored,
		Abandoned: a.Abandoned, Deleted: a.Deleted, Everywhere: true, Began: a.Began}
	e := Ending{Key: a.Key, Frame: &frame}
	if !a.Deleted && len(a.Text) > 0 {
		e.Finished = a.finished()
	}
	return e
}

// Published notes that an Ending has been published.
func (t *Table) Published(k Key) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a := t.owed[k]; a != nil {
		a.Owed = false
		delete(t.owed, k)
	}
}

func (t *Table) forgetEnded(now time.Time) {
	for ; t.cleaned < len(t.ended); t.cleaned++ {
		a := t.ended[t.cleaned]
		if now.Sub(a.Touched) < textLinger && int64(len(t.ended)-t.cleaned) <= t.Knobs.Max.Get() {
			break
		}
		if !a.Owed { // otherwise it waits for the store
			a.dropText()
		}
	}
	for t.cleaned > 0 && (now.Sub(t.ended[0].Touched) >= endLinger || len(t.ended) > endedMax) {
		delete(t.all, t.ended[0].Key)
		delete(t.owed, t.ended[0].Key)
		t.ended[0] = nil
		t.ended = t.ended[1:]
		t.cleaned--
	}
}
