package backlog

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// limits describes which messages the store may have lost.
type limits struct {
	first uint64               // the oldest message that was kept after all parts had been read
	count provision.CountLimit // the store's limit, which may differ from this node's knob
	rule  surplus.Rule         // of count
}

func limitsOf(info *jetstream.StreamInfo) limits {
	count := provision.CountLimitOf(info)
	return limits{first: info.State.FirstSeq, count: count, rule: count.Rule()}
}

// of returns the limits of one subject.
func (l limits) of(subject string) limits {
	if l.count.Grouped != nil {
		l.count = l.count.For(subject)
		l.rule = l.count.Rule()
	}
	return l
}

// finish builds the response from the parts.
func (r *Reader) finish(ctx context.Context, q *request, all limits) error {
	got := q.got
	if r.withholds(q) {
		*got = store.Batch{From: got.From, More: true}
		return nil
	}
	for _, p := range q.parts {
		if err := r.skipDisplaced(ctx, q, p); err != nil {
			return err
		}
		if err := r.skipCleared(ctx, p); err != nil {
			return err
		}
		if err := r.skipExpired(ctx, q, p, all.count.Cutoff(p.subject, r.now())); err != nil {
			return err
		}
		l := all.of(p.subject)
		if err := r.skipThinned(ctx, q, p, l); err != nil {
			return err
		}
		if err := r.skipRemoved(ctx, q, p, l); err != nil {
			return err
		}
		if err := r.limitBytes(ctx, q, p, all.count); err != nil {
			return err
		}
		r.limitCount(q, p, l.count)
		if p.more && len(p.messages) == 0 && p.last > 0 { // a large message that was left out had filled the response
			if err := r.reread(ctx, p, p.last); err != nil {
				return err
			}
		}
	}
	q.merge()
	// A long backlog gets a gap with its first response. The last has one too, because the damage may be newer than the first.
	lost := r.mayHaveLost(q)
	if lost && (q.All == nil || len(q.All) > 0) && (q.First || !got.More) {
		got.Missed = true
	}
	if !got.More {
		got.Upto = q.upto
		if n := len(got.Messages); n > 0 {
			got.Upto = max(q.upto, got.Messages[n-1].Seq)
		}
	}
	r.dropHidden(got)
	got.Parked = q.cursor.Parked
	if q.Look {
		return nil
	}
	switch {
	case !q.Floor:
	case slices.ContainsFunc(got.Messages, needsHandling) && !q.Uncounted:
		r.countAttempt(q.To, q.cursor, got)
	case len(got.Messages) == 0 && !lost && got.Passed == 0: // only the client's acknowledgement shows that it has had the gap
		r.advanceIdle(q.To, q.cursor, got.Upto)
	}
	if q.resumed != nil && len(got.Messages) > 0 && needsHandling(got.Messages[0]) {
		r.countResume(q)
	}
	// A handler that hangs on one message has never seen the later ones. The gap repeats until it is acknowledged.
	got.Missed = got.Missed || got.Parked > 0
	atomic.AddUint64(&r.count.totals.Read, uint64(len(got.Messages)))
	return nil
}

// needsHandling is false for a deleted frame. A client may ignore it, so it counts as no delivery attempt.
func needsHandling(m store.Message) bool { return store.KindOf(m.Data) != store.KindDeleted }

// withholds reports whether a request has read a message that must wait. The newest of each part decides.
func (r *Reader) withholds(q *request) bool {
	return slices.ContainsFunc(q.parts, func(p *part) bool {
		return len(p.messages) > 0 && r.mustWait(&p.messages[len(p.messages)-1])
	})
}

// mustWait is Config.Withholds. It must be asked before the record of deletions, which may catch up at any moment.
func (r *Reader) mustWait(m *store.Message) bool {
	return r.config.Withholds != nil && r.config.Withholds(m)
}

// mayHaveLost reports whether a request starts before a recorded loss. A client with a position learns of a restore
// from answerBeforeRestore instead.
func (r *Reader) mayHaveLost(q *request) bool {
	if r.log.Lost().NeedsGap(q.got.From) {
		return true
	}
	return q.Floor && !q.Look && !q.KnowsRestore && engine.Losses(r.log.Info()).RolledBack().NeedsGap(q.got.From)
}

// reread replaces the messages of a part by those that the store has now after a position.
func (r *Reader) reread(ctx context.Context, p *part, after uint64) error {
	*p = part{subject: p.subject, upto: p.upto, since: p.since, bytesMax: p.bytesMax, exact: p.exact, rule: p.rule, hidden: p.hidden, at: max(after, p.since)}
	r.readCopy(ctx, []*part{p})
	if err := r.readRange(ctx, r.currentCache(), p); err != nil {
		return err
	}
	r.checkLag(ctx, []*part{p})
	return nil
}

// skipRemoved reads a part again if it begins with messages that have expired since they were read, or are surplus.
func (r *Reader) skipRemoved(ctx context.Context, q *request, p *part, l limits) error {
	if len(p.messages) == 0 {
		return nil
	}
	oldest := p.messages[0].Seq
	start := max(oldest, l.first)
	rule, unchecked := l.rule, p.waiting > p.copied.count
	if int64(rule.KeepAt(oldest)) <= l.count.Current { // the limit was raised, so limitCount would deliver the evidence of a loss
		rule = l.count.DeliveryRule()
		unchecked = true
	}
	if unchecked && p.rule == nil && p.waiting > int64(rule.KeepAt(oldest)) {
		kept, err := r.keptAfter(ctx, p.subject, start-1, rule)
		if err != nil {
			return err
		}
		start = max(start, kept.oldest)
	}
	if start == oldest {
		return nil
	}
	q.got.Missed = q.got.Missed || start > l.first
	return r.reread(ctx, p, start-1)
}

// limitBytes leaves out the oldest messages of a backlog that exceeds inbox.user_bytes_max, unless its group has its own
// limit on the count.
func (r *Reader) limitBytes(ctx context.Context, q *request, p *part, count provision.CountLimit) (err error) {
	limit := int(r.client.Knobs.Each.Get())
	if !q.First || !p.more && p.bytes <= limit || count.HasOwnCount(p.subject) {
		return nil
	}
	var sizes []int
	var seqs []uint64
	total := 0
	after := max(q.got.From, p.since)
	if len(p.messages) > 0 { // the copy may have earlier ones that the log has displaced
		after = p.messages[0].Seq - 1
	}
	err = r.list(ctx, p.subject, after, p.rule, func(m *store.Message) {
		if !r.config.Deletions.Hides(m) {
			total += len(m.Data)
			sizes, seqs = append(sizes, len(m.Data)), append(seqs, m.Seq)
		}
	})
	if err != nil {
		return err
	}
	over := 0
	for ; total > limit && over < len(sizes)-1; over++ {
		total -= sizes[over]
	}
	if over == 0 {
		return nil
	}
	q.got.Missed = true
	if !q.Look {
		r.count.overBytes.Add(uint64(over))
	}
	return r.reread(ctx, p, seqs[over-1])
}

// limitCount leaves out the oldest messages of a backlog that exceeds inbox.messages_max.
func (r *Reader) limitCount(q *request, p *part, limit provision.CountLimit) {
	if p.rule != nil { // dropHidden takes the hidden messages of this response out of the count
		read, _ := slices.BinarySearch(p.hidden, p.last+1)
		q.got.Waiting += p.waiting - int64(len(p.hidden[read:]))
		q.got.Missed = q.got.Missed || provision.AtBackstop(p.waiting)
		return
	}
	q.got.Waiting += min(p.waiting, limit.Current)
	q.got.Missed = q.got.Missed || limit.Exceeded(q.got.From, p.waiting)
	over := p.waiting - limit.Current
	if over <= 0 {
		return
	}
	p.messages = p.messages[min(int(over), len(p.messages)):]
	if !q.Look {
		r.count.overCount.Add(uint64(over))
	}
}

// merge puts the messages of all parts into one order, as far as none can be missing in between. A response of several
// parts ends at the node's position, because a group that was left out as idle may have messages after that.
func (q *request) merge() {
	got := q.got
	if q.All == nil && len(q.parts) == 1 {
		got.Messages, got.More = q.parts[0].messages, q.parts[0].more || q.parts[0].lags
		got.Lags = q.parts[0].lags && q.Confirmed > 0
		return
	}
	upto := q.upto
	for _, p := range q.parts {
		got.Messages = append(got.Messages, p.messages...)
		if p.more {
			upto, got.More = min(upto, p.last), true
		}
		if p.lags && p.at < q.upto {
			upto, got.More = min(upto, p.at), true
		}
	}
	slices.SortFunc(got.Messages, func(a, b store.Message) int { return cmp.Compare(a.Seq, b.Seq) })
	bytes := 0
	for i := range got.Messages {
		if i >= batchMessages || bytes >= batchBytes {
			got.Messages, got.More = got.Messages[:i], true
			return
		}
		if got.Messages[i].Seq > upto {
			got.Messages = got.Messages[:i] // if there is nothing more, they are about to arrive
			return
		}
		bytes += len(got.Messages[i].Data)
	}
}
