package backlog

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// descent reads the records of one subject from the newest to the oldest, whatever the limit on their number.
type descent struct {
	reader    *Reader
	subject   string
	confirmed uint64 // see store.Ask
	count     int    // of the next read
	before    uint64 // the records from here on have been read or skipped
	after     uint64 // the records up to here are not wanted

	read    []store.Message // and not taken yet, the newest first
	passed  int             // the records that are newer than those in read
	started bool
	ended   bool
}

// next returns the next older record without taking it. Its Seq is 0 at the end.
func (d *descent) next(ctx context.Context) (store.Message, error) {
	if len(d.read) == 0 && !d.ended {
		if err := d.fill(ctx); err != nil {
			return store.Message{}, err
		}
	}
	if len(d.read) == 0 || d.read[0].Seq <= d.after {
		return store.Message{}, nil
	}
	return d.read[0], nil
}

func (d *descent) take() {
	d.read = d.read[1:]
	d.passed++
}

// fill reads from the copy, and from the log what the copy lacks. Without a copy, it reads ever longer ranges of the log.
func (d *descent) fill(ctx context.Context) error {
	state := &d.reader.log.Info().State
	d.after = max(d.after, max(1, state.FirstSeq)-1)
	copied := d.reader.config.Copy.Newest(ctx, d.subject, d.before, d.count, batchBytes)
	newer, err := 0, error(nil)
	if copied.Upto == 0 {
		end := min(d.before-1, max(state.LastSeq, d.reader.log.Head(), d.confirmed))
		for span, from := uint64(d.count), end+1; err == nil && len(d.read) == 0 && from > d.after; span *= 4 {
			from = max(d.after, end-min(end, span))
			newer, err = d.readLog(ctx, from)
		}
	} else if d.needsLog(&copied) {
		newer, err = d.readLog(ctx, max(copied.Upto, d.after))
	}
	if !d.started {
		d.passed = newer + copied.Left
	}
	d.read = append(d.read, copied.Messages...)
	d.started, d.ended, d.count = true, len(d.read) == 0, min(4*d.count, rangeMessages)
	if d.ended {
		return err
	}
	d.before = d.read[len(d.read)-1].Seq
	if d.reader.mustWait(&d.read[0]) {
		return store.ErrUnavailable
	}
	return err
}

// needsLog reports whether the log may have a wanted record that follows the copy. Any replica can get that request,
// also one that has just failed.
func (d *descent) needsLog(copied *readcopy.Result) bool {
	if d.started {
		return copied.Upto+1 < d.before
	}
	return !copied.Complete || d.confirmed == 0 || copied.Upto < d.confirmed
}

// readLog sets read to the log's records between a position and before, and returns the number of later records.
func (d *descent) readLog(ctx context.Context, after uint64) (newer int, err error) {
	defer func() { slices.Reverse(d.read) }()
	for began := time.Now(); ; {
		left, err := d.reader.client.GetRange(ctx, d.subject, after, rangeMessages, rangeBytes, func(record streams.Direct) {
			after = record.Seq
			if record.Seq >= d.before {
				newer++
			} else {
				d.read = append(d.read, record.Message())
			}
		})
		switch {
		case err != nil || newer > 0:
			return newer + int(left), err
		case left > 0:
			continue
		}
		if lags, err := d.reader.awaitReplica(ctx, d.subject, after, d.confirmed, began); !lags {
			return 0, err
		}
	}
}

// awaitReplica follows a read that has ended at a position. If the subject has a later record up to confirmed, the
// replica lags: it then waits a moment, and the caller must read on.
func (r *Reader) awaitReplica(ctx context.Context, subject string, after, confirmed uint64, began time.Time) (lags bool, _ error) {
	if after >= confirmed {
		return false, nil
	}
	_, next, err := r.client.GetFromLeader(ctx, streams.Messages, streams.NextOf(subject, after))
	switch {
	case err != nil || next == 0 || next > confirmed:
		return false, err
	case time.Since(began) > streams.RequestTimeout:
		return false, store.ErrUnavailable
	}
	streams.Sleep(ctx, streams.ReadyPoll)
	return true, nil
}
