package backlog

import (
	"context"
	"maps"
	"math"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// request is an Ask while it is being served.
type request struct {
	store.Ask
	parts    []*part
	cursor   acks.Cursor  // with Ask.Floor
	resumed  *acks.Cursor // set by loadStuck if the read is a delivery attempt for a client with a position
	upto     uint64       // the response must be complete up to here, because later messages are delivered live
	idleUpto uint64       // the user had no message from the start up to here
	got      *store.Batch
}

// begin finds the position from which each request reads. It answers the requests that have no valid position.
func (r *Reader) begin(ctx context.Context, asks []store.Ask) []*request {
	cursors, err := r.loadCursors(ctx, asks)
	var requests []*request
	for _, a := range asks {
		if err != nil && a.Floor || !r.log.Ready() {
			a.Got(&store.Batch{Err: store.ErrUnavailable})
			continue
		}
		if !a.Look && (r.answerBeforeRestore(ctx, a) || !a.Floor && r.answerPastEnd(a)) {
			continue
		}
		q := &request{Ask: a, got: &store.Batch{From: a.After}}
		if a.Floor {
			q.got.Err = r.startAtCursor(q, cursors[a.To])
		}
		if q.got.Err != nil {
			a.Got(q.got)
			continue
		}
		if c := cursors[a.To]; isForUser(a) && c.Seq <= q.got.From {
			q.idleUpto = c.IdleUpto
		}
		r.addParts(q)
		requests = append(requests, q)
	}
	return requests
}

// loadCursors returns the acknowledgements that decide where requests start.
func (r *Reader) loadCursors(ctx context.Context, asks []store.Ask) (map[string]acks.Cursor, error) {
	if !r.log.Ready() {
		return nil, store.ErrUnavailable
	}
	var users, exactUsers []string
	first := r.log.Info().State.FirstSeq
	for _, a := range asks {
		switch {
		case a.Floor && a.Confirmed > 0:
			exactUsers = append(exactUsers, a.To)
		case a.Floor || isForUser(a) && a.After > 0 && a.After+1 < first:
			users = append(users, a.To)
		}
	}
	cursors, err := r.cursors.Load(ctx, users...)
	if err != nil || len(exactUsers) == 0 {
		return cursors, err
	}
	exact, err := r.cursors.LoadFromLeader(ctx, exactUsers...)
	maps.Copy(cursors, exact)
	return cursors, err
}

func isForUser(a store.Ask) bool { return !a.Group && a.All == nil }

// startAtCursor sets the start for a client without a position.
func (r *Reader) startAtCursor(q *request, cursor acks.Cursor) error {
	valid, err := r.log.Reaches(cursor.Seq)
	if valid { // otherwise it refers to a store that was lost
		q.cursor = cursor
	}
	from := q.cursor.Seq
	if q.After > 0 {
		from = min(from, q.After)
	}
	switch {
	case q.Came == store.CameOnce:
		q.got.Missed = q.cursor.Seq > 0
	case q.Came == store.CameFirst:
		from = min(from, r.log.Began())
	case q.Came > 0 && q.cursor.Parked == 0:
		from = min(from, q.Came)
	}
	q.got.From = from
	return err
}

// addParts adds the parts of each user or group that may have records after the start.
func (r *Reader) addParts(q *request) {
	q.upto = max(r.log.Head(), q.Confirmed)
	var names []string
	if q.All == nil {
		names = []string{q.To}
	}
	for _, group := range q.All {
		if q.got.From < r.log.Activity(forward.KeyOf(true, []byte(group))).Seq {
			names = append(names, group)
		}
	}
	group, changes := !isForUser(q.Ask), r.mayHaveChanges() && (!q.Look || q.Changes)
	for _, name := range names {
		kinds := []store.Kind{store.KindMessage}
		if changes && (q.Look || r.log.MayHaveChanged(forward.KeyOf(group, []byte(name)), q.got.From)) {
			kinds = store.Kinds()
		}
		for _, kind := range kinds {
			p := &part{subject: streams.SubjectOf(kind, group, []byte(name)), at: q.got.From, upto: q.upto, toEnd: q.Look && q.Confirmed == 0,
				exact: q.Confirmed > 0, bytesMax: batchBytes / len(names), canceled: q.Canceled}
			if kind != store.KindMessage && provision.CountLimitOf(r.log.Info()).ByNodes {
				p.rule = keepNewest(math.MaxInt32)
			}
			q.parts = append(q.parts, p)
		}
	}
}

// answerPastEnd takes over a request whose position lies past the end of the stream.
func (r *Reader) answerPastEnd(a store.Ask) bool {
	switch stored, err := r.log.Reaches(a.After); {
	case stored:
		return false
	case err != nil:
		a.Got(&store.Batch{Err: err})
	default:
		a.Got(&store.Batch{Rewound: true, From: r.log.Began()})
	}
	return true
}

// missedImport reports whether a position of the main shard may need a restore that the node has not noticed yet.
// Without it, the client would get the messages before its position again.
func (r *Reader) missedImport(ctx context.Context, position uint64) bool {
	if r.client.Shard == 0 || position <= store.CameFirst || store.ShardOf(position) != 0 || r.log.Restored().Replaces(position) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
	defer cancel()
	s, err := r.client.LeaderStream(ctx, streams.Messages)
	return err != nil || streams.RestoredOf(s.CachedInfo()) != streams.RestoredSpan{}
}

// answerBeforeRestore takes over a request whose position is from before the latest restore. The response
// is the position before the first restored message that the client had not reached.
func (r *Reader) answerBeforeRestore(ctx context.Context, a store.Ask) bool {
	old := a.After
	if a.Floor && old == 0 {
		old = a.Came
	}
	if r.missedImport(ctx, old) {
		a.Got(&store.Batch{Err: store.ErrUnavailable})
		return true
	}
	span := r.log.Restored()
	if !span.Replaces(old) {
		return false
	}
	got := &store.Batch{Rewound: true, Restored: true, From: span.Upto}
	names := a.All
	if names == nil {
		names = []string{a.To}
	}
	for _, name := range names {
		for _, kind := range store.Kinds() {
			if got.Err == nil {
				from, err := r.afterRestore(ctx, span, streams.SubjectOf(kind, !isForUser(a), []byte(name)), old)
				got.From, got.Err = min(got.From, from), err
			}
		}
	}
	a.Got(got)
	return true
}

// afterRestore translates a position from before a restore, for the messages of one subject.
func (r *Reader) afterRestore(ctx context.Context, span streams.RestoredSpan, subject string, old uint64) (position uint64, err error) {
	position = span.Upto
	for at, left := span.After, uint64(1); left > 0 && at < position && err == nil; {
		left, err = r.client.GetRange(ctx, subject, at, batchMessages, batchBytes, func(d streams.Direct) {
			if origin, _ := streams.OriginOf(d.Header); origin.Seq > old {
				position = min(position, d.Seq-1)
			}
			at = d.Seq
		})
	}
	return position, err
}
