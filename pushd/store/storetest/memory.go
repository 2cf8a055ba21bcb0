// Package storetest has an in-memory store for tests, and the conformance suite for all stores.
package storetest

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/store"
)

const (
	began    = 1000 // the position of an empty store; above the stand-ins for Ask.Came
	pageSize = 4    // small, so that tests need few messages to get several batches
)

// Memory is a store.Store of one node. It calls its events before Write and Follow return.
type Memory struct {
	events store.Events
	limit  int

	writing sync.Mutex // keeps the events in order

	mu       sync.Mutex
	messages []store.Message // all that were ever stored
	byName   map[name][]uint64
	ids      map[id]uint64
	acks     map[string]uint64
	follows  map[string][]string
}

type name struct {
	group bool
	to    string
}

type id struct {
	name
	id string
}

// NewMemory returns an empty store that keeps the newest limit messages of each user and group.
func NewMemory(events store.Events, limit int) *Memory {
	return &Memory{events: events, limit: limit,
		byName: map[name][]uint64{}, ids: map[id]uint64{}, acks: map[string]uint64{}, follows: map[string][]string{}}
}

func (m *Memory) end() uint64 { return began + uint64(len(m.messages)) }

// Write implements store.Writer.
func (m *Memory) Write(w *store.Write) bool {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	key := id{name{w.Group, string(w.To)}, string(w.ID)}
	if seq, ok := m.ids[key]; ok && key.id != "" {
		m.mu.Unlock()
		m.events.Settled(w.Ticket, store.WriteResult{Seq: seq, Duplicate: true})
		return true
	}
	one := store.Message{Group: w.Group, To: bytes.Clone(w.To), Seq: m.end() + 1, Until: w.Until, Stamp: w.Stamp, Data: bytes.Clone(w.Data)}
	m.messages, m.byName[key.name], m.ids[key] = append(m.messages, one), append(m.byName[key.name], one.Seq), one.Seq
	m.mu.Unlock()
	if m.events.Arrived != nil {
		m.events.Arrived(&one)
	}
	m.events.Settled(w.Ticket, store.WriteResult{Seq: one.Seq})
	return true
}

// Read implements store.Reader.
func (m *Memory) Read(a store.Ask) bool {
	go a.Got(m.Answer(a)) // ends with Got
	return true
}

// Answer returns the response to a request at once, for tests that control the order of events.
func (m *Memory) Answer(a store.Ask) *store.Batch {
	m.mu.Lock()
	defer m.mu.Unlock()
	got := &store.Batch{From: a.After}
	if a.Floor {
		m.startAtFloor(a, got)
	} else if a.After > m.end() && !a.Look {
		return &store.Batch{Rewound: true, From: began}
	}
	names := []name{{a.Group, a.To}}
	if a.All != nil {
		names = nil
		for _, group := range a.All {
			names = append(names, name{true, group})
		}
	}
	var seqs []uint64
	for _, n := range names {
		at, _ := slices.BinarySearch(m.byName[n], got.From+1)
		waiting := m.byName[n][at:]
		got.Missed = got.Missed || len(waiting) > m.limit
		seqs = append(seqs, waiting[max(0, len(waiting)-m.limit):]...)
	}
	slices.Sort(seqs)
	for _, seq := range seqs[:min(len(seqs), pageSize)] {
		got.Messages = append(got.Messages, m.messages[seq-began-1])
	}
	if got.Waiting, got.More = int64(len(seqs)), len(seqs) > pageSize; !got.More {
		got.Upto = m.end()
	}
	return got
}

func (m *Memory) startAtFloor(a store.Ask, got *store.Batch) {
	if got.From = m.acks[a.To]; a.After > 0 {
		got.From = min(got.From, a.After)
	}
	switch {
	case a.Came == store.CameOnce:
		got.Missed = m.acks[a.To] > 0
	case a.Came > 0:
		got.From = min(got.From, max(a.Came, began))
	}
}

// Ack implements store.Reader.
func (m *Memory) Ack(user string, seq uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.acks[user] = max(m.acks[user], seq)
}

// TicketKeys implements store.Reader.
func (m *Memory) TicketKeys() []string { return []string{"key"} }

// Paused implements store.Reader.
func (m *Memory) Paused() bool { return false }

// Admit implements store.Reader. Memory ignores store.Ask.Limited, and so needs no admissions.
func (m *Memory) Admit(store.Admission) bool {
	return true
}

// Last implements store.Reader.
func (m *Memory) Last() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.end()
}

// Began implements store.Reader.
func (m *Memory) Began() uint64 { return began }

// FollowsKnown implements store.Reader.
func (m *Memory) FollowsKnown(string) bool { return true }

// Follows implements store.Reader.
func (m *Memory) Follows(user string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.follows[user])
}

// Following implements store.Writer.
func (m *Memory) Following(_ context.Context, user string) ([]string, error) {
	return m.Follows(user), nil
}

// Follow implements store.Writer.
func (m *Memory) Follow(_ context.Context, user string, groups []string, in bool) ([]string, error) {
	m.writing.Lock()
	defer m.writing.Unlock()
	all, change := m.Follows(user), store.FollowChange{User: user}
	switch changed := store.ChangedFollows(all, groups, in); {
	case len(changed) == 0:
		return all, nil
	case !in:
		all, change.Out = slices.DeleteFunc(all, func(group string) bool { return slices.Contains(changed, group) }), changed
	case len(all)+len(changed) > store.FollowsMax:
		return nil, store.ErrFollows
	default:
		all, change.In = append(all, changed...), changed
	}
	m.mu.Lock()
	if m.follows[user] = slices.Clone(all); in && m.acks[store.GroupsOf(user)] == 0 {
		m.acks[store.GroupsOf(user)] = m.end()
	}
	m.mu.Unlock()
	if m.events.Followed != nil {
		m.events.Followed(change)
	}
	return all, nil
}
