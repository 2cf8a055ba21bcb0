package backlog

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
)

// cursorLagMax is how far the cursor of a user without a backlog may be behind the log. An old cursor would
// cause a needless gap once the messages around it have expired.
const cursorLagMax = 10_000

// advanceIdle moves an old cursor of a user who has no messages up to a position.
func (r *Reader) advanceIdle(user string, cursor acks.Cursor, upto uint64) {
	if cursor.Seq > 0 && cursor.Parked == 0 && upto > cursor.Seq+cursorLagMax {
		r.cursors.Set(user, acks.Cursor{Seq: upto})
	}
}

// countAttempt records a delivery attempt for a user's unacknowledged messages, or parks them after inbox.tries_max.
func (r *Reader) countAttempt(user string, cursor acks.Cursor, got *store.Batch) {
	n := len(got.Messages)
	if cursor.Tries == 0 || cursor.Top < got.Messages[0].Seq {
		cursor.Tries, cursor.Top = 0, got.Messages[n-1].Seq
	}
	cursor.Tries++
	if cursor.Tries <= r.client.Knobs.Tries.Get() {
		r.cursors.Set(user, cursor)
		return
	}
	old, parked := 0, 0
	for ; old < n && got.Messages[old].Seq <= cursor.Top; old++ {
		if needsHandling(got.Messages[old]) {
			r.config.Parked(user, &got.Messages[old])
			parked++
		}
	}
	got.Messages, got.From = got.Messages[old:], cursor.Top
	got.Parked += int64(parked)
	atomic.AddUint64(&r.count.totals.Parked, uint64(parked))
	r.cursors.Set(user, acks.Cursor{Seq: cursor.Top, Parked: got.Parked})
}

// loadStuck loads the cursors of the clients that resume from a position and have missed messages. If that fails,
// they get their messages, and the attempt is not counted.
func (r *Reader) loadStuck(ctx context.Context, requests []*request) {
	var resuming []*request
	var users []string
	for _, q := range requests {
		isAttempt := q.First && !q.Floor && !q.Look && !q.Uncounted && !q.Group && q.To != ""
		if isAttempt && slices.ContainsFunc(q.parts, func(p *part) bool { return len(p.messages) > 0 }) {
			resuming = append(resuming, q)
			users = append(users, q.To)
		}
	}
	if len(users) == 0 {
		return
	}
	cursors, err := r.cursors.Load(ctx, users...)
	if err != nil {
		return
	}
	for _, q := range resuming {
		q.resumed = new(cursors[q.To])
	}
}

// resumeInterval is the time within which further resumes count as the same delivery attempt. They come from a user's
// tabs, from page changes or from a poor network, and say nothing about the message.
const resumeInterval = 5 * time.Second

// countResume records a delivery attempt for the first message after a client's position, and parks it after
// inbox.tries_max. The client has handled all earlier messages, so the later ones are not to blame. The user's other
// devices may be able to handle the message, so only this client skips it, and the count starts again.
func (r *Reader) countResume(q *request) {
	got, cursor := q.got, *q.resumed
	first, now := &got.Messages[0], r.now()
	previous := cursor.Stuck
	if previous.Seq != first.Seq {
		previous = acks.Stuck{}
	}
	if now.Sub(time.UnixMilli(previous.At)).Abs() < resumeInterval {
		return
	}
	cursor.Stuck = acks.Stuck{Seq: first.Seq, Tries: previous.Tries + 1, At: now.UnixMilli(), Device: q.Device}
	if cursor.Stuck.Tries > r.client.Knobs.Tries.Get() && q.Device == previous.Device {
		cursor.Stuck.Tries = 0
		r.config.Parked(q.To, first)
		atomic.AddUint64(&r.count.totals.Parked, 1)
		got.Messages = got.Messages[1:]
		got.From = first.Seq
		got.Parked = 1
	}
	r.cursors.Set(q.To, cursor)
}
