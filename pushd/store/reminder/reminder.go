// Package reminder tells the back end about stored messages that were not acknowledged in time.
//
// The node that stores such a message also stores a reminder, before it answers the publisher. One node at a
// time holds a lease and works through the reminders. It deletes a reminder only when the message is
// acknowledged or the event has left its queue, so a crash can repeat an event but not lose it.
package reminder

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Store holds the reminders of one shard.
type Store interface {
	// Read calls each with the reminders that were written after a revision, in that order, until each returns false.
	Read(ctx context.Context, after uint64, each func(store.Reminder) bool) error
	// Delete deletes all reminders up to a revision, which takes one request, and others, which take one each.
	Delete(ctx context.Context, upto uint64, others []store.Reminder) error
	// Unacknowledged returns the message of each reminder, or nil if it is acknowledged or erased. A message that
	// retention has deleted has only the fields of its store.Subject.
	// If the messages are large, it covers only the first reminders, but at least one.
	Unacknowledged(ctx context.Context, due []store.Reminder) ([]*store.Message, error)
	// Get and Put read and write a record. Put reports whether the record was still at that revision.
	Get(ctx context.Context, key string) (value []byte, revision uint64, err error)
	Put(ctx context.Context, key string, value []byte, revision uint64) (bool, error)
}

// Notify queues the event for a message. done reports whether the event has left the queue.
// After an error, Notify is called again later.
type Notify func(*store.Message) (done func() bool, err error)

const (
	// round is the time between two looks at the store, and limits the work between two renewals of the lease.
	round = time.Second
	// leaseTimeout is how long a lease must be unchanged before another node takes it.
	leaseTimeout = 5 * time.Second
	// grace is added to each deadline, because nodes write acknowledgements once a second.
	grace = 1500 * time.Millisecond
	// pendingMax limits the reminders in memory. Later ones are read when there is room.
	pendingMax = 1 << 20
	// batch is the number of reminders that are written or checked together.
	batch = 1000
	// deleteBatch is the number of reminders that are deleted one by one between two checks of the time.
	deleteBatch = 64
)

type runner struct {
	store  Store
	notify Notify
	name   []byte // the value of the lease while this runner holds it

	lease     uint64    // the revision that was seen last
	leaseSeen time.Time // when it was first seen
	read      uint64    // the revision of the newest reminder in memory
	waiting   []store.Reminder
	sent      []sent
}

// sent is a reminder that can be deleted once done is true.
type sent struct {
	store.Reminder
	done func() bool
}

// Run handles the reminders of a store until ctx is done. It leaves them to other nodes while enabled is false.
func Run(ctx context.Context, s Store, enabled func() bool, notify Notify, log *slog.Logger) {
	r := &runner{store: s, notify: notify, name: []byte(`"` + rand.Text() + `"`)}
	tick := time.NewTicker(round)
	defer tick.Stop()
	for failing := false; ; {
		var err error
		if enabled() {
			err = r.step(ctx)
		}
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("cannot check for unacknowledged messages, so unacked events are delayed; retrying", "err", err)
		}
		failing = err != nil
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (r *runner) step(ctx context.Context) error {
	if len(r.waiting)+len(r.sent) == 0 {
		found := false
		err := r.store.Read(ctx, r.read, func(store.Reminder) bool {
			found = true
			return false
		})
		if !found {
			r.read = 0 // see hold
			return err
		}
	}
	if held, err := r.hold(ctx); !held {
		return err
	}
	end := time.Now().Add(round)
	return errors.Join(r.load(ctx, end.Add(-round/2)), r.check(ctx, end), r.finish(ctx, end.Add(-round/2)))
}

// hold takes or renews the lease. It uses no clock of another node.
func (r *runner) hold(ctx context.Context) (bool, error) {
	holder, revision, err := r.store.Get(ctx, store.ReminderLease)
	if err != nil {
		return false, err
	}
	if revision == 0 || revision < r.lease { // the store has lost its records, and numbers them anew
		r.read = 0
		r.waiting, r.sent = nil, nil
	}
	if revision != r.lease {
		r.lease, r.leaseSeen = revision, time.Now()
	}
	if revision != 0 && !bytes.Equal(holder, r.name) {
		r.read, r.waiting, r.sent = 0, nil, nil
		if time.Since(r.leaseSeen) < leaseTimeout {
			return false, nil
		}
	}
	return r.store.Put(ctx, store.ReminderLease, r.name, revision)
}

// load reads new reminders.
func (r *runner) load(ctx context.Context, end time.Time) error {
	had := len(r.waiting)
	defer func() {
		if len(r.waiting) > had {
			slices.SortFunc(r.waiting, func(a, b store.Reminder) int { return cmp.Compare(a.Due, b.Due) })
		}
	}()
	if had >= pendingMax {
		return nil
	}
	return r.store.Read(ctx, r.read, func(next store.Reminder) bool {
		r.read = next.Revision
		r.waiting = append(r.waiting, next)
		return len(r.waiting) < pendingMax && time.Now().Before(end)
	})
}

// check queues the events of the reminders that are due. A reminder that fails is tried again in the next round.
func (r *runner) check(ctx context.Context, end time.Time) error {
	var failed []store.Reminder
	var last error
	for now := time.Now(); now.Before(end); now = time.Now() {
		n := 0
		for n < min(batch, len(r.waiting)) && r.waiting[n].Due <= now.Add(-grace).UnixMilli() {
			n++
		}
		if n == 0 {
			break
		}
		messages, err := r.store.Unacknowledged(ctx, r.waiting[:n])
		if err != nil {
			last = err
			break
		}
		for i, m := range messages {
			done, err := r.remind(m)
			if err != nil {
				last = err
				failed = append(failed, r.waiting[i])
				continue
			}
			r.sent = append(r.sent, sent{r.waiting[i], done})
		}
		r.waiting = r.waiting[len(messages):]
	}
	// The failed reminders go behind the others that are due, so that one back end cannot hold up the rest.
	at, _ := slices.BinarySearchFunc(r.waiting, time.Now().Add(-grace).UnixMilli(), func(a store.Reminder, now int64) int { return cmp.Compare(a.Due, now) })
	r.waiting = slices.Insert(r.waiting, at, failed...)
	return last
}

func (r *runner) remind(m *store.Message) (done func() bool, err error) {
	if m == nil {
		return func() bool { return true }, nil
	}
	return r.notify(m)
}

// finish deletes the reminders that are done. Those before the oldest unfinished one take a single request.
func (r *runner) finish(ctx context.Context, end time.Time) error {
	if len(r.sent) == 0 {
		return nil
	}
	upto := r.read
	for _, w := range r.waiting {
		upto = min(upto, w.Revision-1)
	}
	for _, s := range r.sent {
		if !s.done() {
			upto = min(upto, s.Revision-1)
		}
	}
	covered := func(s sent) bool { return s.Revision <= upto }
	if slices.ContainsFunc(r.sent, covered) {
		if err := r.store.Delete(ctx, upto, nil); err != nil {
			return err
		}
		r.sent = slices.DeleteFunc(r.sent, covered)
	}
	return r.finishSingly(ctx, end)
}

// finishSingly deletes the finished reminders that follow an unfinished one.
func (r *runner) finishSingly(ctx context.Context, end time.Time) error {
	deleted := map[uint64]bool{} // by revision
	defer func() {
		r.sent = slices.DeleteFunc(r.sent, func(s sent) bool { return deleted[s.Revision] })
	}()
	var finished []store.Reminder
	for _, s := range r.sent {
		if s.done() {
			finished = append(finished, s.Reminder)
		}
	}
	for some := range slices.Chunk(finished, deleteBatch) {
		if err := r.store.Delete(ctx, 0, some); err != nil {
			return err
		}
		for _, one := range some {
			deleted[one.Revision] = true
		}
		if !time.Now().Before(end) {
			break
		}
	}
	return nil
}
