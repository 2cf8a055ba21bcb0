// Package acks stores how far each user has acknowledged their messages. A stored acknowledgement never moves
// backwards, on whichever nodes the user's clients acknowledge.
//
// Acknowledgements are kept in their own stream, as one sequence number per user, which a node raises with a
// compare-and-swap. An acknowledgement does not delete messages, because deleting is slow in JetStream.
package acks

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Cursor is the stored record of a user's acknowledgements.
type Cursor struct {
	Seq    uint64 `json:"seq"`              // the user has all messages up to this position
	Tries  int64  `json:"tries,omitempty"`  // delivery attempts for the messages after Seq
	Top    uint64 `json:"top,omitempty"`    // with Tries: the newest message of the first attempt
	Parked int64  `json:"parked,omitempty"` // messages before Seq that ran out of attempts
	// IdleUpto is a position up to which the user had no message after Seq. It stays true when Seq grows.
	IdleUpto uint64 `json:"idle_upto,omitempty"`
	// Stuck counts the delivery attempts for clients with a position. It may lie before Seq.
	Stuck Stuck `json:"stuck,omitzero"`
}

// Stuck is the message with which the last client that had a position has resumed.
type Stuck struct {
	Seq    uint64 `json:"seq"`
	Tries  int64  `json:"tries"`
	At     int64  `json:"at,omitempty"`     // ms since 1970 of the last attempt that counted
	Device uint32 `json:"device,omitempty"` // of that attempt; see store.Ask
}

// over returns c as the replacement of old. Every reconnect acknowledges its position, so only a cursor that has
// reached the stuck message ends the count.
func (c Cursor) over(old Cursor) Cursor {
	if c.Stuck.Seq == 0 && c.Seq < old.Stuck.Seq {
		c.Stuck = old.Stuck
	}
	return c
}

// Log is the message log to which the cursors refer.
type Log interface {
	// Reaches reports whether the log extends to a position.
	Reaches(seq uint64) (bool, error)
	// Restored returns the span of the latest restore.
	Restored() streams.RestoredSpan
	// Paused reports whether maintenance forbids writes.
	Paused() bool
}

// WriteInterval is the longest time for which a change stays only in memory while the store works.
const WriteInterval = time.Second

const (
	dirtySoon   = 4096    // changes that are written without waiting for the interval
	dirtyMax    = 1 << 16 // changes that are kept while the store does not accept them
	failuresMax = 3       // consecutive rounds of writing that count as a fault
)

var errWritesFail = errors.New("the store is not accepting acknowledgements")

// Table collects changes of cursors, so that a user who acknowledges each message costs one write per second.
// Its methods may be called from any goroutine.
type Table struct {
	client   *streams.Client
	log      Log
	reports  Reports
	recent   recentMessages
	wake     chan struct{}
	failures atomic.Int64 // consecutive rounds of writing

	mu         sync.Mutex
	dirty      map[string]Cursor      // by user, until the store has confirmed the change
	waiters    map[string][]ackWaiter // by user; the callers of ConfirmAck limit their number
	unreported map[string]span        // the acknowledgements in dirty that have not been reported yet
	checks     map[*check]bool
	closed     bool
}

// ackWaiter is a call of ConfirmAck that has no result yet.
type ackWaiter struct {
	seq   uint64
	since time.Time
	done  func(error)
}

// New returns a Table, which writes while Run runs.
func New(client *streams.Client, log Log, reports Reports) *Table {
	return &Table{client: client, log: log, reports: reports, checks: map[*check]bool{}, wake: make(chan struct{}, 1),
		unreported: map[string]span{}, dirty: map[string]Cursor{}, waiters: map[string][]ackWaiter{}}
}

// Ack notes that a user has had all messages up to seq.
func (t *Table) Ack(user string, seq uint64) {
	if seq > 0 && !t.log.Restored().Replaces(seq) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.ackLocked(user, seq)
	}
}

// ConfirmAck is like Ack, but writes at once. It calls done with nil when the store has this acknowledgement or a
// later one, or with store.ErrUnavailable after inbox.timeout. done must not wait.
func (t *Table) ConfirmAck(user string, seq uint64, done func(error)) {
	if seq == 0 || t.log.Restored().Replaces(seq) { // covers no message in this store
		done(nil)
		return
	}
	t.mu.Lock()
	accepted := t.ackLocked(user, seq)
	if accepted {
		t.waiters[user] = append(t.waiters[user], ackWaiter{seq, time.Now(), done})
		t.writeSoon()
	}
	t.mu.Unlock()
	if !accepted {
		done(store.ErrUnavailable)
	}
}

// Set changes a user's cursor, unless that would move it backwards. The change is written later, and may be lost.
func (t *Table) Set(user string, to Cursor) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setLocked(user, to)
}

func (t *Table) setLocked(user string, to Cursor) (accepted bool) {
	old, ok := t.dirty[user]
	if t.closed || !ok && len(t.dirty) >= dirtyMax {
		return false
	}
	if old.Seq <= to.Seq {
		t.dirty[user] = to.over(old)
	}
	if len(t.dirty) >= dirtySoon {
		t.writeSoon()
	}
	return true
}

func (t *Table) writeSoon() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

func (t *Table) unwritten(user string) (Cursor, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, ok := t.dirty[user]
	return at, ok
}

// ForgetAfter drops the unwritten cursors that lie after a position.
func (t *Table) ForgetAfter(seq uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.dirty, func(_ string, at Cursor) bool { return at.Seq > seq })
	maps.DeleteFunc(t.unreported, func(user string, _ span) bool { return t.dirty[user].Seq == 0 })
}

// Forget drops the unwritten cursors of a user.
func (t *Table) Forget(user string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range []string{user, store.GroupsOf(user)} {
		delete(t.dirty, name)
		delete(t.unreported, name)
	}
}

// Fault returns an error while the store refuses the writes.
func (t *Table) Fault() error {
	if t.failures.Load() >= failuresMax {
		return errWritesFail
	}
	return nil
}

// Load returns the cursors of users, with this node's unwritten changes. A user who has acknowledged nothing has
// the zero cursor. It reads any replica, so a change from another node may be missing for a moment.
func (t *Table) Load(ctx context.Context, users ...string) (map[string]Cursor, error) {
	return t.load(ctx, users, t.fromReplica)
}

// LoadFromLeader is like Load, but includes every change that another node has confirmed. It costs the store more.
func (t *Table) LoadFromLeader(ctx context.Context, users ...string) (map[string]Cursor, error) {
	return t.load(ctx, users, t.fromLeader)
}

func (t *Table) load(ctx context.Context, users []string, read func(context.Context, []string) (map[string]record, error)) (map[string]Cursor, error) {
	cursors := make(map[string]Cursor, len(users))
	for _, user := range users { // first, because a write may finish during the read
		if c, ok := t.unwritten(user); ok {
			cursors[user] = c
		}
	}
	records, err := read(ctx, users)
	for user, r := range records {
		c, ok := cursors[user]
		if !ok || c.Seq < r.Seq {
			c = r.Cursor
		}
		c.IdleUpto = r.IdleUpto
		cursors[user] = c.over(r.Cursor)
	}
	return cursors, err
}

// record is a stored cursor. It is zero if the user has none.
type record struct {
	Cursor
	revision uint64
}

func parseRecord(data []byte, revision uint64) record {
	r := record{revision: revision}
	_ = json.Unmarshal(data, &r.Cursor) // a missing or damaged record acknowledges nothing
	return r
}

func (t *Table) fromReplica(ctx context.Context, users []string) (map[string]record, error) {
	userOf := make(map[string]string, len(users))
	for _, user := range users {
		userOf[streams.AckSubject(user)] = user
	}
	records := make(map[string]record, len(userOf))
	err := t.client.GetNewest(ctx, streams.Acks, slices.Collect(maps.Keys(userOf)), func(d streams.Direct) {
		records[userOf[d.Subject]] = parseRecord(d.Data, d.Seq)
	})
	return records, err
}

// fromLeader is up to date, but costs the store more than fromReplica.
func (t *Table) fromLeader(ctx context.Context, users []string) (map[string]record, error) {
	queries := make([][]byte, len(users))
	for i, user := range users {
		queries[i] = streams.NewestOf(streams.AckSubject(user))
	}
	records := make(map[string]record, len(users))
	err := t.client.GetManyFromLeader(ctx, streams.Acks, queries, func(i int, data []byte, revision uint64) {
		records[users[i]] = parseRecord(data, revision)
	})
	return records, err
}
