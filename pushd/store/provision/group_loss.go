package provision

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func (r Retention) of(subject string) grouppolicy.Limit {
	own := r.groups.Of(streams.GroupOf(subject))
	return grouppolicy.Limit{Messages: cmp.Or(own.Messages, r.messages), Age: cmp.Or(own.Age, r.age)}
}

// longestAge is the age at which the server deletes messages.
func (r Retention) longestAge() time.Duration { return max(r.age, r.groups.Highest().Age) }

// countGroupedLoss counts the messages that other limits would delete for their count or their age, subject by subject.
func (p *Provisioner) countGroupedLoss(ctx context.Context, info *jetstream.StreamInfo, have, want Retention) (lost int64, err error) {
	subjects, err := p.countBySubject(ctx)
	if err != nil {
		return 0, err
	}
	limit, now := CountLimitOf(info), info.TimeStamp
	cutoffs, latest := map[string]int64{}, int64(0)
	for subject, n := range subjects {
		before, after := have.of(subject), want.of(subject)
		if after.Messages < before.Messages && !streams.IsChange(subject) {
			lost += max(0, min(int64(n), before.Messages+1)-after.Messages)
		}
		if after.Age < before.Age {
			cutoffs[subject] = now.Add(-after.Age).UnixMilli()
			latest = max(latest, cutoffs[subject])
		}
	}
	err = ScanOlder(ctx, p.client, info, latest, false, func(r *streams.Record, stored int64) error {
		if stored <= cutoffs[r.Subject] && stored > limit.Cutoff(r.Subject, now) {
			lost++
		}
		return nil
	})
	return lost, err
}

// ErrStopScan ends ScanOlder without an error.
var ErrStopScan = errors.New("the scan is complete")

// ScanOlder calls each with the messages that were first stored up to a time, in ms since 1970.
func ScanOlder(ctx context.Context, client *streams.Client, info *jetstream.StreamInfo, upto int64, withData bool, each func(r *streams.Record, stored int64) error) error {
	if upto == 0 || info.State.Msgs == 0 {
		return nil
	}
	restoredUpto := streams.RestoredOf(info).Upto
	err := client.Scan(ctx, streams.Range{Stream: streams.Messages, Upto: info.State.LastSeq, NoData: !withData}, func(r *streams.Record) error {
		switch stored := streams.FirstStored(r.Header, r.Time).UnixMilli(); {
		case r.Subject == streams.GroupPrefix+streams.Blank:
			return nil
		case stored <= upto:
			return each(r, stored)
		case r.Seq > restoredUpto: // restored messages are not in the order of their times
			return ErrStopScan
		}
		return nil
	})
	if errors.Is(err, ErrStopScan) {
		return nil
	}
	return err
}

// MayHaveDisplaced reports whether an earlier limit can have pushed out a message of a backlog that
// begins at a position.
func (l CountLimit) MayHaveDisplaced(oldest uint64, waiting int64) bool {
	return waiting >= int64(l.Raised.KeepAt(oldest))
}
