package events

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

var errFull = errors.New("the event queue is more than half full, so unacked events are postponed")

// Unacked is Feed.Unacked for the user's feed.
func (s *Feeds) Unacked(user string, seq uint64, tail []byte) (done func() bool, err error) {
	f := s.Of(user)
	if f == nil {
		return nil, errors.New("this node has no webhook for the user's application: configure the same webhooks on all nodes")
	}
	return f.Unacked(user, seq, tail)
}

// Unacked queues the event for a stored message that its user has not acknowledged. tail is the message as the
// store has it, without data if it was deleted. done reports whether the event has left the queue. If the event cannot
// be queued now, the caller should retry later.
func (f *Feed) Unacked(user string, seq uint64, tail []byte) (done func() bool, err error) {
	var m struct {
		ID, Event string
		Data      json.RawMessage
	}
	if err := json.Unmarshal(append([]byte{'{'}, tail...), &m); err != nil {
		return nil, err
	}
	text := strconv.AppendUint(append(field(nil, "user", user), `,"unacked":`...), seq, 10)
	if m.ID != "" {
		text = field(text, "id", m.ID)
	}
	if m.Event != "" {
		text = field(text, "event", m.Event)
	}
	if m.Data == nil {
		m.Data = []byte(`null,"deleted":true`)
	}
	text = append(append(text, `,"data":`...), m.Data...)

	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.gone || !f.on || f.queue.State() == webhook.Held:
		return nil, ErrGone
	case f.queue.Bytes > 0 && !f.queue.Fits(len(text), f.Knobs.Bytes.Get()/2):
		return nil, errFull
	}
	at := f.add(f.laneOf(user), "unacked", time.Now(), text).at
	return func() bool { return f.passed(at) }, nil
}

// passed reports whether the request that was begun at a time has left the queue with all its parts.
func (f *Feed) passed(at time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	same := func(r *request) bool { return r.at.Equal(at) }
	return !f.gone && !slices.ContainsFunc(f.waiting, same) && !slices.ContainsFunc(f.aside.requests, same)
}
