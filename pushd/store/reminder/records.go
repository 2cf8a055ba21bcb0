package reminder

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// keyPrefix and a message's position are the key of its reminder. Reminders are records in the stream of jobs,
// so changes of the replicas cover them.
const keyPrefix = "reminder."

// singleReadsMax is the number of reminders that are requested one by one before a scan is cheaper.
const singleReadsMax = 8

var errEnough = errors.New("enough reminders were read")

// KeyOf returns the key of the reminder of the message at a position.
func KeyOf(seq uint64) string { return keyPrefix + strconv.FormatUint(seq, 10) }

// OwnsKey reports whether a record in the stream of jobs belongs to this package.
func OwnsKey(key string) bool { return strings.HasPrefix(key, keyPrefix) || key == store.ReminderLease }

// Put stores reminders. A message that has a reminder already keeps it.
func Put(ctx context.Context, client *streams.Client, reminders []store.Reminder) error {
	for some := range slices.Chunk(reminders, batch) {
		records := make(map[string][]byte, len(some))
		for _, r := range slices.Backward(some) { // the first reminder of a message wins
			records[KeyOf(r.Seq)], _ = json.Marshal(r) // only numbers and strings
		}
		soon, cancel := context.WithTimeout(ctx, client.Knobs.Timeout.Get())
		err := client.CreateMany(soon, records)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// Records implements Store on JetStream. Its methods may be called from any goroutine.
type Records struct {
	client  *streams.Client
	cursors *acks.Table
	belongs func(user string) bool

	mu      sync.Mutex
	queued  additions
	writing bool
}

// additions are calls of Add that are written together.
type additions struct {
	reminders []store.Reminder
	done      []func(error)
	deadline  time.Time // of the first call
}

// NewRecords returns the reminders of a shard. belongs is false for a user who has moved to another shard.
func NewRecords(client *streams.Client, cursors *acks.Table, belongs func(user string) bool) *Records {
	return &Records{client: client, cursors: cursors, belongs: belongs}
}

// Add stores a reminder, and calls done from another goroutine within inbox.timeout.
// The caller must limit the number of unfinished calls.
func (s *Records) Add(r store.Reminder, done func(error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queued.done) == 0 {
		s.queued.deadline = time.Now().Add(s.client.Knobs.Timeout.Get())
	}
	s.queued.reminders = append(s.queued.reminders, r)
	s.queued.done = append(s.queued.done, done)
	if !s.writing {
		s.writing = true
		go s.writeQueued() // ends when the queue is empty
	}
}

func (s *Records) writeQueued() {
	for {
		s.mu.Lock()
		next := s.queued
		s.queued = additions{}
		s.writing = len(next.done) > 0
		s.mu.Unlock()
		if len(next.done) == 0 {
			return
		}
		ctx, cancel := context.WithDeadline(context.Background(), next.deadline)
		err := Put(ctx, s.client, next.reminders)
		cancel()
		for _, done := range next.done {
			done(err)
		}
	}
}

// Read implements Store.
func (s *Records) Read(ctx context.Context, after uint64, each func(store.Reminder) bool) error {
	for range singleReadsMax {
		value, revision, err := s.client.GetIfExists(ctx, streams.Jobs, streams.NextOf(streams.JobPrefix+keyPrefix+"*", after))
		if err != nil || revision == 0 || !each(parse(value, revision)) {
			return err
		}
		after = revision
	}
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	err := s.client.Scan(ctx, streams.Range{Stream: streams.Jobs, After: after, Upto: streams.Unlimited}, func(r *streams.Record) error {
		if strings.HasPrefix(r.Subject, streams.JobPrefix+keyPrefix) && !each(parse(r.Data, r.Seq)) {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

func parse(value []byte, revision uint64) store.Reminder {
	r := store.Reminder{Revision: revision}
	_ = json.Unmarshal(value, &r) // a damaged record is due at once, and names no message
	r.About = nil                 // see describeDeleted
	return r
}

// Delete implements Store.
func (s *Records) Delete(ctx context.Context, upto uint64, others []store.Reminder) error {
	revisions := map[string]uint64{}
	if upto > 0 {
		revisions[keyPrefix+"*"] = upto
	}
	for _, r := range others {
		revisions[KeyOf(r.Seq)] = r.Revision
	}
	return s.client.DeleteMany(ctx, revisions)
}

// Unacknowledged implements Store. The messages before a parked one count as unacknowledged, because
// the store does not record which of them were parked.
func (s *Records) Unacknowledged(ctx context.Context, due []store.Reminder) ([]*store.Message, error) {
	var messages []*store.Message
	var users []string
	for size := 0; len(messages) < len(due) && size < batchBytes; {
		rest := due[len(messages):]
		some, err := s.messagesOf(ctx, rest[:min(len(rest), readBatch)])
		if err != nil {
			return nil, err
		}
		if err := s.describeDeleted(ctx, rest, some); err != nil {
			return nil, err
		}
		for _, m := range some {
			if m != nil {
				users = append(users, string(m.To))
				size += len(m.Data)
			}
		}
		messages = append(messages, some...)
	}
	cursors, err := s.cursors.Load(ctx, users...)
	if err != nil {
		return nil, err
	}
	for i, m := range messages {
		if m == nil {
			continue
		}
		user := string(m.To)
		if c := cursors[user]; c.Seq >= m.Seq && c.Parked == 0 || !s.belongs(user) { // a move has made a new reminder
			messages[i] = nil
		}
	}
	return messages, nil
}

// Unacknowledged reads readBatch messages at a time, until it holds batchBytes.
const (
	readBatch  = 64
	batchBytes = 8 << 20
)

// messagesOf returns the message of each reminder, or nil if the leader confirms that it is gone.
func (s *Records) messagesOf(ctx context.Context, due []store.Reminder) ([]*store.Message, error) {
	messages := make([]*store.Message, len(due))
	queries := make([][]byte, len(due))
	for i, r := range due {
		queries[i] = streams.At(max(1, r.Seq)) // 0 is not a valid query
	}
	var missing []int
	var missingQueries [][]byte
	err := s.client.GetMany(ctx, streams.Messages, queries, func(i int, d streams.Direct) {
		if d.Seq == 0 {
			missing = append(missing, i)
			missingQueries = append(missingQueries, queries[i])
		} else if m := d.Message(); !m.Group && m.Seq == due[i].Seq {
			messages[i] = &m
		}
	})
	if err != nil || s.client.Replicas == 1 {
		return messages, err
	}
	err = s.client.GetManyFromLeader(ctx, streams.Messages, missingQueries, func(i int, data []byte, seq uint64) {
		data, _ = streams.CutStamp(data)
		var fields struct{ User string }
		if json.Unmarshal(append([]byte{'{'}, data...), &fields) == nil && fields.User != "" {
			messages[missing[i]] = &store.Message{To: []byte(fields.User), Seq: seq, Data: data}
		}
	})
	return messages, err
}

// Get implements Store.
func (s *Records) Get(ctx context.Context, key string) ([]byte, uint64, error) {
	return s.client.Get(ctx, key)
}

// Put implements Store.
func (s *Records) Put(ctx context.Context, key string, value []byte, revision uint64) (bool, error) {
	return s.client.Put(ctx, key, value, revision)
}
