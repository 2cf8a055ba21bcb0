package events

import (
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message/webhook"
	"github.com/pushfleet/pushfleet/pushd/store"
)

var errFull = errors.New("the event queue is more than half full, so unacked events are postponed")

// Unacked is Feed.Unacked for the user's feed.
func (s *Feeds) Unacked(m *store.Message) (done func() bool, err error) {
	f := s.Of(string(m.To))
	if f == nil {
		return nil, errors.New("this node has no webhook for the user's application: configure the same webhooks on all nodes")
	}
	return f.Unacked(m)
}

// Unacked queues the event for a stored message that its user has not acknowledged. The message has no data if
// retention has deleted it. done reports whether the event has left the queue. If the event cannot
// be queued now, the caller should retry later.
func (f *Feed) Unacked(stored *store.Message) (done func() bool, err error) {
	user := string(stored.To)
	var m struct {
		ID, Event, From string
		Data            json.RawMessage
	}
	if err := json.Unmarshal(append([]byte{'{'}, stored.Data...), &m); err != nil {
		return nil, err
	}
	text := strconv.AppendUint(append(field(nil, "user", user), `,"unacked":`...), stored.Seq, 10)
	if m.ID != "" {
		text = field(text, "id", m.ID)
	}
	if m.Event != "" {
		text = field(text, "event", m.Event)
	}
	if m.From != "" {
		text = field(text, "from", m.From)
	}
	if stored.Time != 0 {
		text = strconv.AppendInt(append(text, `,"time":`...), stored.Time, 10)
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
