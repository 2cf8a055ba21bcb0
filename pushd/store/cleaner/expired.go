package cleaner

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// The server expires messages only at the highest age of any group. A pass for the lower ages reads the old part of
// the log, so it is rare.
const (
	expiryPassesPerAge = 16
	expiryRestFactor   = 20      // a pass is followed by a pause of this many times its duration
	expiredMax         = 4 << 20 // messages of one pass
)

// expireOnSchedule calls CleanExpired, and returns when the next call is due.
func (c *Cleaner) expireOnSchedule(ctx context.Context, limit provision.CountLimit, info *jetstream.StreamInfo) time.Time {
	began := time.Now()
	if err := c.CleanExpired(ctx); err != nil {
		c.client.Log.Debug("inbox: the deletion of expired messages is postponed", "err", err)
		return time.Now().Add(idleMin)
	}
	shortestAge := info.TimeStamp.Sub(time.UnixMilli(limit.LatestCutoff(info.TimeStamp)))
	return time.Now().Add(max(min(shortestAge/expiryPassesPerAge, time.Hour), expiryRestFactor*time.Since(began)))
}

// CleanExpired makes one pass over the messages that are older than the age of their user or group.
func (c *Cleaner) CleanExpired(ctx context.Context) error {
	began := c.connection()
	info, err := c.checkLog(ctx, c.log.Last())
	if err != nil {
		return err
	}
	limit, now := provision.CountLimitOf(info), info.TimeStamp
	if !limit.MayCleanExpired(info) {
		return nil
	}
	var expired surplus.Expired
	anyDeleted := c.deletions.Latest() != 0
	err = provision.ScanOlder(ctx, c.client, info, limit.LatestCutoff(now), anyDeleted, func(r *streams.Record, stored int64) error {
		m := store.Message{Time: stored}
		if stored > limit.Cutoff(r.Subject, now) || anyDeleted && streams.ReadMessage(&m, r.Subject, r.Header, r.Data) && c.deletions.Hides(&m) {
			return nil // a deleted message cannot show a loss, because a sweep removes it
		}
		expired.Add(r.Subject, surplus.Message{Seq: r.Seq, Size: r.Size()})
		if expired.Len() >= expiredMax {
			return provision.ErrStopScan
		}
		return nil
	})
	if err != nil {
		return err
	}
	found := expired.Result()
	c.found.Store(found.Bytes())
	return c.delete(ctx, info, began, found)
}
