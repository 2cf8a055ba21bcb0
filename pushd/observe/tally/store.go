package tally

import (
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Store records the results of the store. Its methods may be called from any goroutine once its fields are set.
type Store struct {
	Outcomes *outcome.Meter
	History  *history.Log
	Apps     apps.Set
	OnAck    func(user string, seq uint64) // gets the acknowledgements of real users
}

// Wrote records the store's response to a write.
func (s *Store) Wrote(data []byte, result store.WriteResult) {
	e := history.Entry{Kind: history.Stored, Seq: result.Seq}
	if counter := receipt.CounterOf(result.Outcome()); counter != receipt.Stored {
		e.Kind, e.Reason = history.Dropped, uint8(counter)
	}
	if e.ReadTail(data) {
		s.History.Add(&e)
	}
}

// Parked records a stored message that a user is not sent again.
func (s *Store) Parked(user string, m *store.Message) {
	s.lost(user, "inbox.tries_max")
	e := history.Entry{Kind: history.Parked, Seq: m.Seq}
	if e.ReadTail(m.Data) {
		e.SetUser([]byte(strings.TrimPrefix(user, store.GroupsOf(""))), nil)
		s.History.Add(&e)
	}
}

// Evicted records that a user has lost a message to a newer one.
func (s *Store) Evicted(user string) { s.lost(user, "inbox.messages_max") }

func (s *Store) lost(user, knob string) {
	var app string
	if owner := s.Apps.Of(user); owner != nil {
		app = owner.Name
	}
	s.Outcomes.Failed(pushdapi.RequestStore, app, knob, outcome.Client{User: user})
}

// Acked passes on an acknowledgement that the store has confirmed, unless it is for a test message.
func (s *Store) Acked(user string, seq uint64) {
	if strings.HasPrefix(user, push.PathUser) {
		return
	}
	s.OnAck(user, seq)
}
