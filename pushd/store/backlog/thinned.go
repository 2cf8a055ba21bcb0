package backlog

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// The limit of inbox.messages_max usually follows from the number of a subject's records. A subject is thinned if some
// of its newest records are deleted messages. They do not count, so its limit needs the messages themselves.

// thinning describes the messages of a subject after a position.
type thinning struct {
	displaced uint64   // the newest message that the limit has pushed out, or 0
	hidden    []uint64 // the deleted messages among those that were read; ascending
	kept      kept     // the readable messages after displaced
}

func keepNewest(n int) surplus.Rule {
	return surplus.Rule{{Keep: int32(min(n, math.MaxInt32)), Upto: surplus.Always}}
}

// thinningOf reads a subject's newest messages, and more of them until it has found where a rule ends.
func (r *Reader) thinningOf(ctx context.Context, subject string, after, confirmed uint64, rule surplus.Rule) (t thinning, err error) {
	var name store.Message
	streams.ReadMessage(&name, subject, nil, nil)
	cleared := r.config.Deletions.Cleared(name.Group, name.To)
	var lives []surplus.Life
	for window := int(rule.KeepAt(surplus.Always)) + 1; ; window *= 4 {
		lives = lives[:0]
		err := r.listConfirmed(ctx, subject, after, confirmed, keepNewest(window), func(m *store.Message) {
			if cleared == 0 || m.Time > cleared {
				lives = append(lives, surplus.Life{Seq: m.Seq, Stored: m.Time, Deleted: r.config.Deletions.DeletedAt(m)})
			}
		})
		if err != nil {
			return t, err
		}
		t.hidden = nil
		for _, m := range lives {
			if m.Deleted != 0 {
				t.hidden = append(t.hidden, m.Seq)
			}
		}
		from, whole := after, len(lives) < window
		if !whole {
			from = lives[0].Seq - 1
		}
		if lives, err = r.withEdited(ctx, lives, &name, from, confirmed); err != nil {
			return t, err
		}
		if t.displaced = rule.Displaced(lives); t.displaced != 0 || whole {
			break
		}
	}
	for _, m := range lives {
		switch {
		case m.Deleted != 0:
		case m.Seq > t.displaced && t.kept.count == 0:
			t.kept = kept{m.Seq, 1}
		case m.Seq > t.displaced:
			t.kept.count++
		}
	}
	return t, nil
}

// skipThinned applies the limit to a part whose records exceed it, if some of them are deleted messages. An external
// NATS counts the records itself; see Hidden.
func (r *Reader) skipThinned(ctx context.Context, q *request, p *part, l limits) error {
	if len(p.messages) == 0 || p.rule != nil || p.messages[0].Time > r.config.Deletions.Latest()/1000 {
		return nil
	}
	if !l.count.Exceeded(q.got.From, p.waiting) && !l.count.MayHaveDisplaced(p.messages[0].Seq, p.waiting) {
		return nil
	}
	if !l.count.ByNodes { // the cache may have counted records that the server has deleted since
		return r.reread(ctx, p, q.got.From)
	}
	after := max(q.got.From, p.since, max(1, l.first)-1)
	t, err := r.thinningOf(ctx, p.subject, after, q.Confirmed, l.count.DeliveryRule())
	// A sweep may have removed the deleted messages since they were counted.
	isDeleted := func(m store.Message) bool { return r.config.Deletions.DeletedAt(&m) != 0 }
	if err != nil || len(t.hidden) == 0 && !slices.ContainsFunc(p.messages, isDeleted) {
		return err
	}
	p.rule, p.hidden, p.since = keepNewest(math.MaxInt32), t.hidden, max(after, t.displaced)
	if err := r.reread(ctx, p, p.since); err != nil {
		return err
	}
	if t.displaced == 0 { // a burst may have displaced messages before they were read
		t, err = r.thinningOf(ctx, p.subject, after, q.Confirmed, l.count.DeliveryRule())
	}
	if q.got.Missed = q.got.Missed || t.displaced != 0; err != nil {
		return err
	}
	return r.skipDisplaced(ctx, q, p) // that sweep has noted what they had displaced
}

// recount corrects the result of keptOf for the users whose records at the limit include deleted messages.
func (r *Reader) recount(ctx context.Context, all map[string]kept, rule surplus.Rule) error {
	if r.config.Deletions.Latest() == 0 || !provision.CountLimitOf(r.log.Info()).ByNodes {
		return nil
	}
	for user, k := range all {
		if k.count < int64(rule.KeepAt(k.oldest)) {
			continue
		}
		t, err := r.thinningOf(ctx, streams.MessageSubject(false, []byte(user)), 0, 0, rule)
		if err != nil {
			return err
		}
		if len(t.hidden) > 0 {
			all[user] = t.kept
		}
	}
	return nil
}

// lastBeyondCount is LastDisplaced for the limit on the count.
func (r *Reader) lastBeyondCount(ctx context.Context, subject string, confirmed uint64) (uint64, error) {
	limit := provision.CountLimitOf(r.log.Info()).For(subject)
	if limit.ByNodes {
		t, err := r.thinningOf(ctx, subject, 0, confirmed, limit.DeliveryRule())
		return t.displaced, err
	}
	var name store.Message
	streams.ReadMessage(&name, subject, nil, nil)
	var lives []surplus.Life
	err := r.listConfirmed(ctx, subject, 0, confirmed, nil, func(m *store.Message) { lives = append(lives, surplus.Life{Seq: m.Seq}) })
	if err == nil {
		lives, err = r.withEdited(ctx, lives, &name, 0, confirmed)
	}
	if over := int64(len(lives)) - limit.Current; over > 0 {
		return lives[over-1].Seq, err
	}
	return 0, err
}

// Hidden calls each with the deleted messages and edits that the log still has of a user or group. The edits of a message
// that the limit has pushed out are among them.
func (r *Reader) Hidden(ctx context.Context, group bool, name []byte, each func(*store.Message)) error {
	subject := streams.MessageSubject(group, name)
	var displaced uint64
	var err error
	if r.config.Deletions.HasEdits() {
		displaced, err = r.LastDisplaced(ctx, subject)
		displaced = max(displaced, r.config.Deletions.Displaced(group, name))
	}
	return errors.Join(err, r.list(ctx, subject, 0, nil, func(m *store.Message) {
		if r.config.Deletions.Hides(m) {
			each(m)
		}
	}), r.list(ctx, streams.SubjectOf(store.KindEdit, group, name), 0, nil, func(m *store.Message) {
		if _, place := deletion.IdentityOf(m); place <= displaced || r.config.Deletions.Hides(m) {
			each(m)
		}
	}))
}
