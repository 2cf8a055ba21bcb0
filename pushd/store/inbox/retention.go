package inbox

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// retention holds the limits beyond which the store deletes messages. The message stream has one
// set of them for the whole fleet, and JetStream enforces a lower limit at once.
type retention struct {
	messages int64 // per user or group
	age      time.Duration
	bytes    int64
}

func (k Knobs) retention() retention {
	return retention{k.Messages.Get(), k.Age.Get(), k.Bytes.Get()}
}

func retentionOf(info *jetstream.StreamInfo) retention {
	return retention{info.Config.MaxMsgsPerSubject - 1, info.Config.MaxAge, info.Config.MaxBytes}
}

// IsRetention reports whether the named knob is a retention limit.
func (k Knobs) IsRetention(name string) bool {
	return name == k.Messages.Name() || name == k.Age.Name() || name == k.Bytes.Name()
}

// Authority says how far this node's value of a retention knob may change the shared store.
type Authority uint8

// The levels of Authority.
const (
	MaySet       Authority = iota // the value is that of the whole fleet
	MayRaise                      // the value is this node's own, and counts only if it keeps more
	MayNotChange                  // the value is ignored
)

func permit[T cmp.Ordered](a Authority, have, want T) T {
	switch a {
	case MaySet:
		return want
	case MayRaise:
		return max(have, want)
	}
	return have
}

// permitted returns the limits that this node may give a store whose limits are have.
func (b *Inbox) permitted(have retention) retention {
	k, own := b.Knobs, b.Knobs.retention()
	if b.Authority == nil {
		return own
	}
	return retention{
		permit(b.Authority(k.Messages.Name()), have.messages, own.messages),
		permit(b.Authority(k.Age.Name()), have.age, own.age),
		permit(b.Authority(k.Bytes.Name()), have.bytes, own.bytes),
	}
}

// adjustment is the last attempt to change the store's limits.
type adjustment struct {
	want retention
	trim int64
	at   time.Time
}

// Times of an adjustment: its timeout, and the pause before the same one is tried again.
const (
	adjustMax   = 5 * time.Second
	adjustAgain = time.Minute
)

// adjustRetention applies the limits that this node is permitted to set, and returns the stream's
// new state. A failure leaves the store usable with its old limits; PendingRetention reports it.
func (b *Inbox) adjustRetention(ctx context.Context, info *jetstream.StreamInfo) *jetstream.StreamInfo {
	have, last := retentionOf(info), b.adjusted
	want, trim := b.permitted(have), b.Knobs.Trim.Get()
	if want == have && !last.at.IsZero() {
		b.adjusted.want = want
		b.health.setPending(nil)
		return info
	}
	if want == last.want && trim == last.trim && time.Since(last.at) < adjustAgain {
		return info
	}
	b.adjusted = adjustment{want, trim, time.Now()}
	ctx, cancel := context.WithTimeout(ctx, adjustMax)
	defer cancel()
	refusal := b.checkLoss(ctx, info, want, trim)
	if refusal != nil { // limits that rise still do
		want = retention{max(want.messages, have.messages), max(want.age, have.age), max(want.bytes, have.bytes)}
	}
	now, err := b.configure(ctx, info, want, min(have.bytes, want.bytes))
	if err != nil {
		now, b.adjusted.at = info, time.Now().Add(adjustMax-adjustAgain)
	} else if r := retentionOf(now); r != have {
		b.Log.Info("inbox: changed the store's retention", "messages_max", r.messages, "age_max", r.age.String(), "bytes_max", r.bytes)
	}
	b.health.setPending(cmp.Or(refusal, err))
	return now
}

// LossError refuses lower limits that would delete more messages than inbox.trim_max allows.
type LossError struct{ Deleted, Of, Allowed int64 }

func (e *LossError) Error() string {
	return fmt.Sprintf("the lower limit would delete up to %d of the fleet's %d stored messages, acknowledged ones included, and inbox.trim_max allows %d; "+
		"to accept that, first run: pushctl knob set inbox.trim_max %d --for 10m", e.Deleted, e.Of, e.Allowed, e.Deleted+e.Deleted/10)
}

// Preflight returns a *LossError if the knob values in changes (name to text) would make the store
// delete more than inbox.trim_max allows. Any other error means that the loss is unknown.
func (b *Inbox) Preflight(ctx context.Context, changes map[string]string) error {
	scratch := knob.NewRegistry()
	next, trim := NewKnobs(scratch), b.Knobs.Trim.Get()
	changes = maps.Clone(changes)
	maps.DeleteFunc(changes, func(name, _ string) bool { return !next.IsRetention(name) && name != next.Trim.Name() })
	if !slices.ContainsFunc(slices.Collect(maps.Keys(changes)), next.IsRetention) {
		return nil
	}
	if _, err := scratch.SetMany(changes, "", ""); err != nil {
		return err
	}
	info, err := b.find(ctx, streamMessages)
	if err != nil {
		return err
	}
	want := retentionOf(info)
	for name := range changes {
		switch name {
		case next.Messages.Name():
			want.messages = next.Messages.Get()
		case next.Age.Name():
			want.age = next.Age.Get()
		case next.Bytes.Name():
			want.bytes = next.Bytes.Get()
		default:
			trim = next.Trim.Get()
		}
	}
	return b.checkLoss(ctx, info, want, trim)
}

// checkLoss returns a *LossError if the limits want would delete more than allowed messages.
// A message beyond two limits counts twice, so the number is an upper bound.
func (b *Inbox) checkLoss(ctx context.Context, info *jetstream.StreamInfo, want retention, allowed int64) error {
	have, all := retentionOf(info), int64(info.State.Msgs)
	var surplus, old, large int64
	var err error
	if want.messages < have.messages && all > want.messages {
		surplus, err = b.countSurplus(ctx, want.messages)
	}
	if cutoff := info.TimeStamp.Add(-want.age); err == nil && want.age < have.age && all > 0 && info.State.FirstTime.Before(cutoff) {
		old, err = b.countOlder(ctx, cutoff, all)
	}
	if err != nil {
		return fmt.Errorf("cannot count the messages that the lower limit would delete: %w", err)
	}
	if size := int64(info.State.Bytes); want.bytes < have.bytes && size > want.bytes {
		large = 1 + int64(float64(all)*float64(size-want.bytes)/float64(size)) // by the mean size
	}
	if deleted := min(surplus+old+large, all); deleted > allowed {
		return &LossError{deleted, all, allowed}
	}
	return nil
}

// countSurplus counts the messages of all users and groups beyond a limit for each.
func (b *Inbox) countSurplus(ctx context.Context, limit int64) (surplus int64, err error) {
	s, err := b.js.Stream(ctx, streamMessages)
	if err != nil {
		return 0, err
	}
	info, err := s.Info(ctx, jetstream.WithSubjectFilter(">"))
	if err != nil {
		return 0, err
	}
	for blank := range Blanks() {
		delete(info.State.Subjects, blank)
	}
	for _, n := range info.State.Subjects {
		surplus += max(0, int64(n)-limit)
	}
	return surplus, nil
}

// countOlder counts the messages that were stored before cutoff, of all in the stream.
func (b *Inbox) countOlder(ctx context.Context, cutoff time.Time, all int64) (int64, error) {
	c, err := b.js.CreateConsumer(ctx, streamMessages, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &cutoff,
		AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Second})
	if err != nil {
		return 0, err
	}
	return max(1, all-int64(c.CachedInfo().NumPending)), nil
}

func (r retention) figures() *pushdapi.Retention {
	if r == (retention{}) {
		return nil
	}
	return &pushdapi.Retention{Messages: r.messages, AgeSeconds: r.age.Seconds(), Bytes: r.bytes}
}
