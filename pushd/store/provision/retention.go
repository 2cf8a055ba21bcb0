package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Retention holds the limits beyond which the store deletes messages. The message stream has one
// set of them for the whole fleet, and a lower limit applies at once.
type Retention struct {
	messages int64 // per user or group
	age      time.Duration
	bytes    int64
	groups   grouppolicy.Limits // replace messages and age
}

func wantedRetention(k streams.Knobs) Retention {
	return Retention{k.Messages.Get(), k.Age.Get(), k.Bytes.Get(), k.Groups()}
}

// RetentionOf returns the limits of the message stream.
func RetentionOf(info *jetstream.StreamInfo) Retention {
	limit := CountLimitOf(info)
	r := Retention{limit.Current, info.Config.MaxAge, info.Config.MaxBytes, limit.groups()}
	if limit.Grouped != nil {
		r.age = limit.Grouped.Now.Default
	}
	return r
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

// permitted returns the limits that this node may give a store whose state is info.
func (p *Provisioner) permitted(info *jetstream.StreamInfo) Retention {
	k, own, have := p.client.Knobs, wantedRetention(p.client.Knobs), RetentionOf(info)
	if p.config.Authority(streams.GroupsKnob) != MaySet || !CountLimitOf(info).ByNodes {
		own.groups = have.groups
	}
	return Retention{
		permit(p.config.Authority(k.Messages.Name()), have.messages, own.messages),
		permit(p.config.Authority(k.Age.Name()), have.age, own.age),
		permit(p.config.Authority(k.Bytes.Name()), have.bytes, own.bytes),
		own.groups,
	}
}

// Raising reports whether this node is about to raise the stream's limit of age or of messages, as it does at the
// next poll after a knob has changed. The limit of bytes does not count, because a small disk keeps it low.
func (p *Provisioner) Raising(info *jetstream.StreamInfo) bool {
	have := RetentionOf(info)
	want, groups := p.permitted(info), p.client.Knobs.Groups()
	return (want.messages > have.messages || want.age > have.age || groups != "" && groups != have.groups) && p.PendingRetention() == nil
}

// adjustment is the last attempt to change the store's limits.
type adjustment struct {
	want Retention
	trim int64
	at   time.Time
}

// adjustAgain is the pause before the same adjustment is tried again.
const adjustAgain = time.Minute

// adjustRetention applies the limits that this node is permitted to set, and returns the stream's
// new state. A failure leaves the store usable with its old limits; PendingRetention reports it.
func (p *Provisioner) adjustRetention(ctx context.Context, info *jetstream.StreamInfo) *jetstream.StreamInfo {
	have, last := RetentionOf(info), p.adjusted
	want, trim := p.permitted(info), p.client.Knobs.Trim.Get()
	if want == have && !last.at.IsZero() {
		p.adjusted.want = want
		p.setPending(nil)
		return info
	}
	if want == last.want && trim == last.trim && time.Since(last.at) < adjustAgain {
		return info
	}
	p.adjusted = adjustment{want, trim, time.Now()}
	ctx, cancel := context.WithTimeout(ctx, streams.UpdateTimeout)
	defer cancel()
	refusal := p.checkLoss(ctx, info, want, trim)
	if refusal != nil { // limits that rise still do
		want = Retention{max(want.messages, have.messages), max(want.age, have.age), max(want.bytes, have.bytes), have.groups}
	}
	now, err := p.configure(ctx, info, want, min(have.bytes, want.bytes))
	if errors.Is(err, errChanged) { // usually by a node that applies the same knob; the next poll shows what is left to do
		p.adjusted = last
		return info
	}
	if err != nil {
		now, p.adjusted.at = info, time.Now().Add(streams.UpdateTimeout-adjustAgain)
	} else if r := RetentionOf(now); r != have {
		p.client.Log.Info("inbox: changed the store's retention", "messages_max", r.messages, "age_max", r.age.String(), "bytes_max", r.bytes)
	}
	p.setPending(cmp.Or(refusal, err))
	return now
}

// LossError refuses lower limits that would delete more messages than inbox.trim_max allows.
type LossError struct{ Deleted, Of, Allowed int64 }

func (e *LossError) Error() string {
	return fmt.Sprintf("the lower limit would delete up to %d of the fleet's %d stored messages, acknowledged ones included, and inbox.trim_max allows %d; "+
		"to accept that, first run: pushctl knob set inbox.trim_max %d --for 10m", e.Deleted, e.Of, e.Allowed, e.Deleted+e.Deleted/10)
}

// Preflight returns a *LossError if the knob values in changes (name to text) would make the store
// delete more than inbox.trim_max allows. The text of streams.GroupsKnob is a grouppolicy.Limits. Any other error means that the loss is unknown.
func (p *Provisioner) Preflight(ctx context.Context, changes map[string]string) error {
	scratch := knob.NewRegistry()
	next, trim := streams.NewKnobs(scratch), p.client.Knobs.Trim.Get()
	changes = maps.Clone(changes)
	maps.DeleteFunc(changes, func(name, _ string) bool { return !next.IsRetention(name) && name != next.Trim.Name() })
	if !slices.ContainsFunc(slices.Collect(maps.Keys(changes)), next.IsRetention) {
		return nil
	}
	groups, changesGroups := changes[streams.GroupsKnob]
	delete(changes, streams.GroupsKnob)
	if _, err := scratch.SetMany(changes, "", ""); err != nil {
		return err
	}
	info, err := p.find(ctx, streams.Messages)
	if err != nil {
		return err
	}
	want := RetentionOf(info)
	if changesGroups {
		want.groups = grouppolicy.Limits(groups)
	}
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
	return p.checkLoss(ctx, info, want, trim)
}

// checkLoss returns a *LossError if the limits want would delete more than allowed messages.
// A message beyond two limits counts twice, so the number is an upper bound.
func (p *Provisioner) checkLoss(ctx context.Context, info *jetstream.StreamInfo, want Retention, allowed int64) error {
	have, all := RetentionOf(info), int64(info.State.Msgs)
	var surplus, old, large int64
	var err error
	grouped := want.groups != "" || CountLimitOf(info).Grouped != nil
	switch {
	case grouped && (want.groups != have.groups || want.messages < have.messages || want.age < have.age):
		surplus, err = p.countGroupedLoss(ctx, info, have, want)
	case want.messages < have.messages && all > want.messages:
		surplus, err = p.countSurplus(ctx, want.messages, have.messages)
	}
	if cutoff := info.TimeStamp.Add(-want.age); err == nil && !grouped && want.age < have.age && all > 0 && info.State.FirstTime.Before(cutoff) {
		old, err = p.countOlder(ctx, cutoff, all)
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

// countSurplus counts the messages of all users and groups beyond a limit for each, but within the current limit.
func (p *Provisioner) countSurplus(ctx context.Context, limit, current int64) (surplus int64, err error) {
	subjects, err := p.countBySubject(ctx)
	for _, n := range subjects {
		surplus += max(0, min(int64(n), current+1)-limit)
	}
	return surplus, err
}

// countBySubject returns the number of records of each user and group.
func (p *Provisioner) countBySubject(ctx context.Context) (map[string]uint64, error) {
	s, err := p.client.JS.Stream(ctx, streams.Messages)
	if err != nil {
		return nil, err
	}
	info, err := s.Info(ctx, jetstream.WithSubjectFilter(">"))
	if err != nil {
		return nil, err
	}
	for blank := range streams.Blanks() {
		delete(info.State.Subjects, blank)
	}
	return info.State.Subjects, nil
}

// countOlder counts the messages that were stored before cutoff, of all in the stream.
func (p *Provisioner) countOlder(ctx context.Context, cutoff time.Time, all int64) (int64, error) {
	c, err := p.client.JS.CreateConsumer(ctx, streams.Messages, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &cutoff,
		AckPolicy: jetstream.AckNonePolicy, Replicas: 1, MemoryStorage: true, InactiveThreshold: time.Second})
	if err != nil {
		return 0, err
	}
	return max(1, all-int64(c.CachedInfo().NumPending)), nil
}

// Figures returns the limits for the API, or nil for the zero value.
func (r Retention) Figures() *pushdapi.Retention {
	if r == (Retention{}) {
		return nil
	}
	return &pushdapi.Retention{Messages: r.messages, AgeSeconds: r.age.Seconds(), Bytes: r.bytes}
}
