package client

import (
	"context"
	"slices"
	"time"
)

const fillWait = 10 * time.Second // for a page of missed messages, before they are reported as a gap

// filler replaces the first gap of a resumed subscription with the stored messages that the subscription has missed.
// Only the subscription's handlers use it.
type filler struct {
	subscription *Subscription
	options      SubscriptionOptions // the application's
	after        uint64              // the position in the store up to which the subscription is complete
	last         Message             // the newest message from the history
	needsGap     bool                // the history cannot supply all missed messages
	done         bool
	deletions    map[Deletion]bool // from the history
}

// fillMissed wraps the handlers of a new subscription that is behind.
func (s *Subscription) fillMissed(after uint64, needsGap bool) {
	f := &filler{subscription: s, options: s.options, after: after, needsGap: needsGap, deletions: map[Deletion]bool{}}
	s.options.OnMessage, s.options.OnGap = f.message, f.gap
	if s.options.OnDelete != nil {
		s.options.OnDelete = f.delete
	}
}

// checkMissed omits the first gap of a new subscription if the group has no stored messages after a position.
func (s *Subscription) checkMissed(after uint64) {
	onGap, checked := s.options.OnGap, false
	s.options.OnGap = func(ctx context.Context, gap Gap) error {
		if checked {
			return onGap(ctx, gap)
		}
		soon, cancel := context.WithTimeout(ctx, fillWait)
		defer cancel()
		page, err := s.readPage(soon, command{After: after, Resume: true, Changes: true})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		checked = true
		if err == nil && !page.Missed && len(page.Messages) == 0 {
			return nil
		}
		return onGap(ctx, gap)
	}
}

func (f *filler) message(ctx context.Context, m Message) error {
	// The time tells a duplicate from a new message in a store that was set back.
	if !m.Replaced && m.StoreSeq != 0 && m.StoreSeq <= f.last.StoreSeq && m.Time <= f.last.Time {
		return nil
	}
	return f.options.OnMessage(ctx, m)
}

// delete skips a repeat, which would remove the later lines that the fill has delivered.
func (f *filler) delete(ctx context.Context, d Deletion) error {
	if f.deletions[d] {
		return nil
	}
	return f.options.OnDelete(ctx, d)
}

func (f *filler) gap(ctx context.Context, gap Gap) error {
	if !f.done {
		if err := f.fill(ctx); err != nil {
			return err
		}
		f.done = true
		if !f.needsGap {
			return nil
		}
	}
	if f.options.OnGap == nil || f.closed() {
		return nil
	}
	return f.options.OnGap(ctx, gap)
}

func (f *filler) fill(ctx context.Context) error {
	for more := true; more; {
		soon, cancel := context.WithTimeout(ctx, fillWait)
		page, err := f.subscription.readPage(soon, command{After: f.after, Resume: true, Changes: true})
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		f.needsGap = f.needsGap || err != nil || page.Missed
		for _, entry := range page.Messages {
			if ctx.Err() != nil || f.closed() {
				return ctx.Err()
			}
			if !f.subscription.client.isOwn(entry) {
				if err := f.options.deliver(ctx, entry); err != nil {
					return err
				}
			}
			f.after = entry.Seq
			if entry.isDeletion() {
				f.deletions[entry.deletion(entry.Message)] = true
			} else if !entry.Replaced {
				f.last = entry.Message
			}
		}
		more = page.More
	}
	return nil
}

func (f *filler) closed() bool {
	c := f.subscription.client
	c.mu.Lock()
	defer c.mu.Unlock()
	return f.subscription.closed
}

// isOwn reports whether the publisher has left this client out.
func (c *Client) isOwn(entry pageEntry) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Contains(c.ids, entry.Except)
}
