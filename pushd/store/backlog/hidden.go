package backlog

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Deleted messages stay in the log and the read copy until the next sweep; see package deletion.

// skipCleared reads a part again after the messages that were deleted together, so that they count against no limit.
func (r *Reader) skipCleared(ctx context.Context, p *part) error {
	if len(p.messages) == 0 {
		return nil
	}
	cleared := r.config.Deletions.Cleared(p.messages[0].Group, p.messages[0].To)
	for cleared > 0 && len(p.messages) > 0 && p.messages[0].Time <= cleared {
		n := 1
		for n < len(p.messages) && p.messages[n].Time <= cleared {
			n++
		}
		p.since = p.messages[n-1].Seq
		if err := r.reread(ctx, p, p.since); err != nil {
			return err
		}
	}
	return nil
}

// skipDisplaced reports a loss to inbox.messages_max that the count no longer shows, because a sweep has lowered it.
func (r *Reader) skipDisplaced(ctx context.Context, q *request, p *part) error {
	if r.config.Deletions.Latest() == 0 || streams.IsChange(p.subject) {
		return nil
	}
	var m store.Message
	streams.ReadMessage(&m, p.subject, nil, nil)
	upto := r.config.Deletions.Displaced(m.Group, m.To)
	if upto <= max(q.got.From, p.since) {
		return nil
	}
	q.got.Missed = true
	p.since = upto
	return r.reread(ctx, p, upto)
}

// dropHidden takes the deleted messages out of a response.
func (r *Reader) dropHidden(got *store.Batch) {
	hidden := func(m store.Message) bool { return r.config.Deletions.Hides(&m) }
	if r.config.Deletions.Latest() == 0 || !slices.ContainsFunc(got.Messages, hidden) {
		return
	}
	read := len(got.Messages)
	got.Passed = got.Messages[read-1].Seq
	got.Messages = slices.DeleteFunc(slices.Clone(got.Messages), hidden)
	got.Waiting -= int64(read - len(got.Messages))
}

// Count returns how many messages some users have in all, whether acknowledged or not.
func (r *Reader) Count(ctx context.Context, users []string) (count uint64, err error) {
	var confirmed uint64
	if r.client.Replicas > 1 {
		if confirmed, err = r.client.ConfirmedEnd(ctx, streams.Messages); err != nil {
			return 0, err
		}
	}
	for some := range slices.Chunk(users, togetherMax) {
		counts, errs := make([]int64, len(some)), make([]error, len(some))
		var reads sync.WaitGroup
		for i, user := range some {
			reads.Go(func() {
				var got *store.Batch
				if got, errs[i] = r.await(ctx, store.Ask{To: user, Look: true, Confirmed: confirmed}); errs[i] == nil {
					counts[i] = got.Waiting
				}
			})
		}
		reads.Wait()
		if errors.Join(errs...) != nil {
			return 0, store.ErrUnavailable
		}
		for _, n := range counts {
			count += uint64(max(0, n))
		}
	}
	return count, nil
}
