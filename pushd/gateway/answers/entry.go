package answers

import (
	"bytes"
	"fmt"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// The entry node of a chunk calls Ready, and holds the answer if necessary. It then calls Check, and Take once the
// chunk can no longer be refused.

func refuse(status int, code, format string, args ...any) error {
	return &pushdapi.Error{Status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

// Ready reports whether this node knows enough about a chunk's answer for Check.
func (t *Table) Ready(m *message.Message) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch a := t.find(m); {
	case a == nil:
		return false
	case a.isOpen():
		return a.Held && a.Pairs && !a.lacksText() && m.Chunk.Number <= a.Count+1
	default:
		return !a.mayRepeat(m) || !a.lacksText()
	}
}

// mayRepeat reports whether a chunk has the number of a chunk of the ended answer, and is in time for a retry.
func (a *answer) mayRepeat(m *message.Message) bool {
	c := &m.Chunk
	fits := c.Done && (c.Number == 0 || c.Number == a.Last) || !c.Done && c.Number != 0 && c.Number < a.Last
	return fits && !a.Abandoned && !a.Deleted && time.Since(a.Touched) < textLinger
}

// repeats tells a retry from a chunk of a new answer with the same ID, by its text.
func (a *answer) repeats(m *message.Message) bool {
	c, text := &m.Chunk, m.ChunkText()
	return a.mayRepeat(m) && !a.lacksText() && bytes.Contains(a.Text, text) &&
		(c.Number != 1 || bytes.HasPrefix(a.Text, text)) && (!c.Done || bytes.HasSuffix(a.Text, text))
}

// Knows reports whether the table has an answer, open or ended.
func (t *Table) Knows(k Key) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all[k] != nil
}

// Begin opens the answer of a first chunk, unless it exists.
func (t *Table) Begin(m *message.Message) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch limit := t.Knobs.Max.Get(); {
	case t.find(m) != nil:
		return nil
	case m.Chunk.Number > 1:
		return refuse(http.StatusConflict, "answer_gap", "no node has the earlier chunks of the answer %q: send the whole text as a new answer", m.ID.Val)
	case t.Open() >= limit:
		return refuse(http.StatusTooManyRequests, "answers", "%d answers are open, which is the limit: retry when one has ended, or raise the knob answers.max", t.Open())
	case len(t.open[m.Group.View()]) >= perGroupMax:
		return refuse(http.StatusTooManyRequests, "answers", "the group has %d open answers, which is the limit: retry when one has ended", perGroupMax)
	}
	s := stateOf(m)
	s.Stored, s.TTL, s.Began = m.Class == push.ClassStored, m.TTL, time.Now().UnixMicro()
	t.create(s)
	return nil
}

// Check refuses a chunk that does not fit its answer. bytesMax limits the whole text as a JSON string. It gives the last
// chunk the class of the answer, and all others the class normal.
func (t *Table) Check(m *message.Message, bytesMax int64) error {
	c := &m.Chunk
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.find(m)
	switch {
	case a == nil:
		return refuse(http.StatusServiceUnavailable, "unreachable", "the answer %q was lost while its chunk was checked: retry", m.ID.Val)
	case !a.isOpen():
		if err := a.checkEnded(m); err != nil {
			return err
		}
	case c.Number > a.Count+1, a.lacksText(), c.Done && c.Number != 0 && c.Number <= a.Count:
		return refuse(http.StatusConflict, "answer_gap", "the answer %q continues with chunk %d: send its chunks in order", m.ID.Val, a.Count+1)
	case (c.Number == 0 || c.Number > a.Count) && int64(len(a.Text)+len(m.Data)) > bytesMax:
		return &message.Error{Code: push.DropOversize.String(),
			Message: fmt.Sprintf("the answer would have %d bytes, the limit is %d; end it with done, or raise the knob message.bytes_max", len(a.Text)+len(m.Data), bytesMax)}
	}
	c.Stored = c.Stored || a.Stored || m.Class == push.ClassStored
	m.Class = push.ClassNormal
	if c.Stored && c.Done {
		m.Class = push.ClassStored
	}
	return nil
}

// checkEnded accepts only retries.
func (a *answer) checkEnded(m *message.Message) error {
	switch {
	case a.Deleted:
		return refuse(http.StatusConflict, "answer_ended", "the answer %q was deleted: stop sending it", a.ID)
	case a.Abandoned:
		return refuse(http.StatusConflict, "answer_ended", "the answer %q has ended as incomplete, because no chunk came within answers.idle_max: send a new answer with another id", a.ID)
	case a.repeats(m):
		return nil
	}
	return refuse(http.StatusConflict, "answer_ended", "the answer %q has ended: send a new answer with another id", a.ID)
}

// Take adds a chunk that has passed Check, and sets frame to what the members get. For the last chunk, it also returns the
// finished message. ok is false if there is nothing to publish.
func (t *Table) Take(m, frame *message.Message) (finished *message.Message, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.find(m)
	if a == nil || !a.isOpen() && (!m.Chunk.Done || !a.repeats(m)) {
		return nil, false
	}
	c := m.Chunk
	switch {
	case !a.isOpen():
		c.Number = a.Last
	case c.Number == 0:
		c.Number = a.Count + 1
	}
	now := time.Now()
	if a.isOpen() {
		a.Stored, a.Writes, a.Touched = a.Stored || c.Stored, true, now
		a.add(c.Number, m.ChunkText())
	}
	if m.TTL != 0 {
		a.TTL = m.TTL
	}
	if c.Done && a.isOpen() {
		a.Incomplete = c.Incomplete
		t.end(a, c.Number)
	}
	everywhere := c.Done || c.Number == 1 || now.Sub(a.announced) >= announceEvery
	if everywhere {
		a.announced = now
	}
	*frame = message.Message{Group: m.Group, ID: m.ID, Event: m.Event, From: m.From, Data: m.Data, Late: m.Late}
	if a.Event != m.Event.View() || a.From != m.From.View() { // the first chunk decides, and an erasure finds each chunk by its author
		frame.Event, frame.From = message.NewText(a.Event), message.NewText(a.From)
	}
	frame.Chunk = message.Chunk{IsFrame: true, Number: c.Number, Append: c.Number > 1, Done: c.Done, Incomplete: a.Incomplete,
		Stored: a.Stored, Everywhere: everywhere, Began: a.Began}
	if c.Done {
		finished = a.finished()
	}
	return finished, true
}

// finished returns the one message that an ended answer becomes.
func (a *answer) finished() *message.Message {
	m := a.message(a.Text)
	m.TTL, m.Chunk.Incomplete, m.Chunk.IsWhole = a.TTL, a.Incomplete, true
	if a.Stored {
		m.Class = push.ClassStored
	}
	return &m
}
