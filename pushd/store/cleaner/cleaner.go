// Package cleaner deletes the messages that are beyond inbox.messages_max, by position and in the order of the log.
//
// Readers skip these messages anyway, so cleaning only frees space. One store node does it. A pass
// needs no state from an earlier one, can stop anywhere, and can overlap with the pass of another node.
package cleaner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

const (
	// copyWait is how long a pass waits for the read copy before it reads the log.
	copyWait = time.Minute
	// recordOverhead is about what the log stores beside a message's subject and data.
	recordOverhead = 100
)

var errInterrupted = errors.New("the store was paused, replaced or reconnected")

// Cleaner cleans one shard while Run runs. Its methods may be called from any goroutine.
type Cleaner struct {
	client    *streams.Client
	log       *msglog.Log
	copy      *readcopy.Copy
	deletions deletion.Record
	isFirst   func() bool // this is the one node that cleans an external NATS
	wake      chan struct{}
	turn      chan struct{} // held during a pass

	written  atomic.Int64 // bytes that no pass has searched
	found    atomic.Int64 // bytes of surplus that a pass has found, and not deleted yet
	percent  atomic.Int64 // the surplus that the last search found, relative to the bytes written before it; 100 while passes are held up
	inCharge atomic.Bool
}

// New returns a Cleaner.
func New(client *streams.Client, log *msglog.Log, readCopy *readcopy.Copy, deletions deletion.Record, isFirst func() bool) *Cleaner {
	return &Cleaner{client: client, log: log, copy: readCopy, deletions: deletions, isFirst: isFirst, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
}

// Wake must be called after each poll of the log's state. It does not wait.
func (c *Cleaner) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// NoteMessage counts a new message of the log, so that a burst need not wait for the next poll.
func (c *Cleaner) NoteMessage(size int) {
	written := c.written.Add(int64(size + recordOverhead))
	if c.inCharge.Load() && written >= spaceOf(c.log.Info()).passBytes() {
		c.Wake()
	}
}

// Problem says that the surplus may soon push other messages out of the store, or returns "".
func (c *Cleaner) Problem() string {
	s := spaceOf(c.log.Info())
	estimate := min(s.used, c.found.Load()+c.written.Load()/100*c.percent.Load())
	if !c.inCharge.Load() || !s.isThreatenedBy(estimate) {
		return ""
	}
	return fmt.Sprintf("up to %s of messages beyond inbox.messages_max are not deleted yet, and push out other users' messages once the store is full: "+
		"store fewer messages for the busiest users and groups, or raise inbox.bytes_max", units.Bytes(estimate))
}

// Run cleans whenever this node is in charge, until ctx is done. Only a node with a replica or an external NATS may call it.
func (c *Cleaner) Run(ctx context.Context) {
	var lastPass, expiryDue time.Time
	var lastRule surplus.Rule // nil if a pass is owed
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		info := c.log.Info()
		limit := provision.CountLimitOf(info)
		c.inCharge.Store(limit.ByNodes && c.isInCharge(info))
		if !c.inCharge.Load() {
			lastRule = nil
			c.written.Store(0)
			continue
		}
		if limit.MayCleanExpired(info) && time.Now().After(expiryDue) {
			expiryDue = c.expireOnSchedule(ctx, limit, info)
		}
		rule := limit.CleaningRule(info.TimeStamp)
		if slices.Equal(rule, lastRule) && !spaceOf(info).isDue(c.written.Load(), time.Since(lastPass)) {
			continue
		}
		if err := c.Clean(ctx); err != nil {
			c.client.Log.Debug("inbox: the deletion of surplus messages is postponed", "err", err)
			lastRule = nil
			c.percent.Store(100)
			streams.Sleep(ctx, streams.RetryDelay)
			continue
		}
		lastPass = time.Now()
		lastRule = rule
	}
}

// Clean makes one pass over the messages that the node has read.
func (c *Cleaner) Clean(ctx context.Context) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	began := c.connection()
	written, upto := c.written.Load(), c.log.Last()
	info, err := c.checkLog(ctx, upto)
	if err != nil {
		return err
	}
	rule := provision.CountLimitOf(info).CleaningRule(info.TimeStamp)
	found, err := c.search(ctx, info, rule, upto)
	if err != nil {
		return err
	}
	c.found.Store(found.Bytes())
	c.percent.Store(min(100, 100*found.Bytes()/max(1, written)))
	c.written.Add(-written)
	if err := c.delete(ctx, info, began, found); err != nil {
		return err
	}
	first := max(info.State.FirstSeq, c.log.Info().State.FirstSeq)
	return c.announce(readcopy.CleanedOf(info, rule.Until(upto), first))
}

// connection changes when the positions of the log may be used again.
type connection struct{ began, reconnects uint64 }

func (c *Cleaner) connection() connection {
	return connection{c.log.Began(), c.client.Conn.Stats().Reconnects}
}

// delete removes messages that were found on a connection, and takes their size from c.found.
func (c *Cleaner) delete(ctx context.Context, info *jetstream.StreamInfo, on connection, found surplus.List) (err error) {
	for len(found) > 0 {
		if !c.log.Ready() || c.connection() != on {
			return errInterrupted
		}
		rest := found.Between(max(1, c.log.Info().State.FirstSeq)-1, math.MaxInt64)
		rest, err = c.client.DeleteSome(ctx, &info.State, rest, spaceOf(info).blockInterval(c.written.Load()))
		if err != nil {
			return err
		}
		c.found.Add(-found[:len(found)-len(rest)].Bytes())
		found = rest
	}
	return nil
}

// checkLog returns the leader's state, if the log may be cleaned up to a position. The limit in that state is newer than
// all those messages, so it cannot delete what a higher limit keeps.
func (c *Cleaner) checkLog(ctx context.Context, upto uint64) (*jetstream.StreamInfo, error) {
	common, err := c.log.CommonHistory(ctx, upto)
	if err != nil {
		return nil, err
	}
	info, err := c.client.LeaderInfo(ctx, streams.Messages)
	if err != nil {
		return nil, err
	}
	limit := provision.CountLimitOf(info)
	if common < upto || !c.log.Ready() || !limit.ByNodes || streams.PauseOf(info) != nil {
		return nil, errInterrupted
	}
	return info, nil
}

func (c *Cleaner) search(ctx context.Context, info *jetstream.StreamInfo, rule surplus.Rule, upto uint64) (surplus.List, error) {
	for began := time.Now(); time.Since(began) < copyWait; streams.Sleep(ctx, streams.RetryDelay/10) {
		if time.Since(began) > streams.PollInterval {
			c.percent.Store(100)
		}
		found, err := c.copy.Surplus(ctx, info, rule, upto, true)
		if errors.Is(err, readcopy.ErrNoCopy) {
			break
		}
		if !errors.Is(err, readcopy.ErrBehind) || ctx.Err() != nil || !maps.Equal(info.Config.Metadata, c.log.Info().Config.Metadata) {
			return found, err
		}
	}
	return ScanSurplus(ctx, c.client, c.deletions, info, rule, upto)
}
