package acks

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// writeBatch is the number of cursors that are read with one request, and then written together.
const writeBatch = 256

// Run writes the cursors until ctx is done.
func (t *Table) Run(ctx context.Context) {
	defer t.close()
	tick := time.NewTicker(WriteInterval)
	defer tick.Stop()
	wake := t.wake
	for {
		all := false
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			all = true
		case <-wake:
		}
		err := t.write(ctx, all)
		t.failWaiters(t.client.Knobs.Timeout.Get())
		wake = t.wake
		if err != nil {
			wake = nil // retry with the next tick
			t.failures.Add(1)
		} else {
			t.failures.Store(0)
		}
	}
}

// close makes a last attempt to write.
func (t *Table) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), streams.RequestTimeout)
	defer cancel()
	if err := t.write(ctx, true); err != nil {
		t.client.Log.Warn("inbox: cannot store the last acknowledgements; their messages may be delivered again", "err", err)
	}
	t.failWaiters(0)
}

func (t *Table) due(all bool) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if all || len(t.dirty) >= dirtySoon {
		return slices.Collect(maps.Keys(t.dirty))
	}
	return slices.Collect(maps.Keys(t.waiters))
}

// write stores all dirty cursors, or only the urgent ones. It stops at the first error.
func (t *Table) write(ctx context.Context, all bool) error {
	if !t.client.Conn.IsConnected() || t.log.Paused() { // the log reports both as its fault
		return nil
	}
	for users := range slices.Chunk(t.due(all), writeBatch) {
		if err := t.raise(ctx, users, t.toWrite); err != nil {
			return err
		}
	}
	return nil
}

// toWrite returns a user's unwritten cursor. An erasure or a restore may have withdrawn it.
func (t *Table) toWrite(user string) (Cursor, bool) {
	c, ok := t.unwritten(user)
	return c, ok && !t.log.Paused()
}

// Raise stores a user's position at once, unless the store has a later one.
func (t *Table) Raise(ctx context.Context, user string, seq uint64) error {
	return t.raise(ctx, []string{user}, func(string) (Cursor, bool) { return Cursor{Seq: seq}, true })
}

// raise stores the cursors that wanted returns, except where the store has a later one. Each write is a
// compare-and-swap, because the user's other clients acknowledge on other nodes.
func (t *Table) raise(ctx context.Context, users []string, wanted func(user string) (Cursor, bool)) error {
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	for read := t.fromReplica; ; read = t.fromLeader {
		stored, err := read(ctx, users)
		if err != nil {
			return err
		}
		users, err = t.swap(ctx, users, stored, wanted)
		if err != nil || len(users) == 0 {
			return err
		}
		streams.Sleep(ctx, streams.ResendDelay)
	}
}

// swap is one attempt of raise. It returns the users whose records have changed since they were read.
func (t *Table) swap(ctx context.Context, users []string, stored map[string]record, wanted func(string) (Cursor, bool)) (conflicts []string, err error) {
	type change struct {
		user string
		to   Cursor
	}
	changes := make([]change, 0, len(users))
	swaps := make([]streams.Swap, 0, len(users))
	for _, user := range users {
		to, ok := wanted(user)
		if !ok {
			continue
		}
		old := stored[user]
		merged := to.over(old.Cursor)
		if old.Seq <= to.Seq && to.Seq < old.IdleUpto {
			merged.IdleUpto = old.IdleUpto
		}
		covered := old.Cursor == merged
		if old.Seq > to.Seq {
			covered, err = t.log.Reaches(old.Seq) // otherwise it refers to a store that was lost
			if err != nil {
				return nil, err
			}
		}
		if covered || old.Seq <= to.Seq {
			t.noteStored(user, old.Cursor)
		}
		if covered {
			t.written(user, to)
			continue
		}
		data, _ := json.Marshal(merged) // only numbers
		changes = append(changes, change{user, to})
		swaps = append(swaps, streams.Swap{Subject: streams.AckSubject(user), Data: data, Revision: old.revision})
	}
	var refusal error
	err = t.client.SwapMany(ctx, swaps, func(i int, err error) {
		switch {
		case err == nil:
			t.written(changes[i].user, changes[i].to)
		case streams.IsConflict(err):
			conflicts = append(conflicts, changes[i].user)
		default:
			refusal = err
		}
	})
	return conflicts, cmp.Or(err, refusal)
}

// written records that the store has this cursor or a higher one.
func (t *Table) written(user string, at Cursor) {
	t.mu.Lock()
	if t.dirty[user] == at {
		delete(t.dirty, user)
	}
	t.reportLocked(user, at.Seq)
	confirmed := t.takeWaiters(user, func(w ackWaiter) bool { return w.seq <= at.Seq })
	t.mu.Unlock()
	for _, w := range confirmed {
		w.done(nil)
	}
}

// failWaiters ends the waits that have lasted for timeout. Their cursors stay dirty.
func (t *Table) failWaiters(timeout time.Duration) {
	var failed []ackWaiter
	t.mu.Lock()
	for user := range t.waiters {
		failed = append(failed, t.takeWaiters(user, func(w ackWaiter) bool { return time.Since(w.since) >= timeout })...)
	}
	t.mu.Unlock()
	for _, w := range failed {
		w.done(store.ErrUnavailable)
	}
}

// takeWaiters removes and returns the matching waiters of a user. The caller holds t.mu.
func (t *Table) takeWaiters(user string, matches func(ackWaiter) bool) (taken []ackWaiter) {
	left := t.waiters[user][:0]
	for _, w := range t.waiters[user] {
		if matches(w) {
			taken = append(taken, w)
		} else {
			left = append(left, w)
		}
	}
	if len(left) == 0 {
		delete(t.waiters, user)
	} else {
		t.waiters[user] = left
	}
	return taken
}
