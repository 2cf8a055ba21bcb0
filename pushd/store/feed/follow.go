package feed

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/forward"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Follow implements store.Writer.
func (n *node) Follow(ctx context.Context, user string, groups []string, in bool) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, n.client.Knobs.Timeout.Get())
	defer cancel()
	for !n.log.Ready() && ctx.Err() == nil {
		streams.Sleep(ctx, streams.ReadyPoll)
	}
	all, seq, err := n.writeFollow(ctx, user, groups, in)
	if err != nil {
		return nil, err
	}
	return all, n.awaitApplied(ctx, user, seq)
}

// writeFollow changes a user's record with a compare-and-swap, and returns its groups and position. The calls
// on one node take turns, because n competing calls would need up to n*n/2 attempts.
func (n *node) writeFollow(ctx context.Context, user string, groups []string, in bool) ([]string, uint64, error) {
	unlock, err := n.writing.lock(ctx, user)
	if err != nil {
		return nil, 0, errors.Join(store.ErrUnavailable, err)
	}
	defer unlock()
	for ctx.Err() == nil {
		record, seq, err := n.client.FollowsOf(ctx, user)
		if err != nil {
			return nil, 0, errors.Join(store.ErrUnavailable, err)
		}
		changed := store.ChangedFollows(record.Groups, groups, in)
		switch {
		case len(changed) == 0:
			return record.Groups, seq, nil
		case !in:
			for _, group := range changed {
				record.Remove(group)
			}
		case len(record.Groups)+len(changed) > store.FollowsMax:
			return nil, 0, store.ErrFollows
		default:
			since, err := n.beginFollow(ctx, user)
			if err != nil {
				return nil, 0, errors.Join(store.ErrUnavailable, err)
			}
			for _, group := range changed {
				record.Add(group, since)
			}
		}
		data, _ := json.Marshal(record)
		ack, err := n.client.JS.Publish(ctx, streams.FollowsSubject(user), data, jetstream.WithExpectLastSequencePerSubject(seq))
		if err == nil {
			return record.Groups, ack.Sequence, nil
		}
		if !streams.IsConflict(err) {
			return nil, 0, errors.Join(store.ErrUnavailable, err)
		}
	}
	return nil, 0, store.ErrUnavailable
}

// beginFollow returns the end of the log. A user who follows their first group starts to read there.
func (n *node) beginFollow(ctx context.Context, user string) (since uint64, err error) {
	s, err := n.client.LeaderStream(ctx, streams.Messages) // this node may not have read the newest messages yet
	if err != nil {
		return 0, err
	}
	since = s.CachedInfo().State.LastSeq
	to := store.GroupsOf(user)
	cursors, err := n.cursors.Load(ctx, to)
	if err != nil || cursors[to].Seq != 0 {
		return since, err
	}
	return since, n.cursors.Raise(ctx, to, since) // before any node hears of the follow
}

// report passes the difference between a record and the groups before it to Followed.
func (n *node) report(r *forward.Record, before []string, afterLogin bool) {
	c := store.FollowChange{User: r.User, AfterLogin: afterLogin}
	c.In = slices.DeleteFunc(slices.Clone(r.Groups), func(g string) bool { return slices.Contains(before, g) })
	c.Out = slices.DeleteFunc(before, func(g string) bool { return slices.Contains(r.Groups, g) })
	if len(c.In)+len(c.Out) == 0 {
		return
	}
	// Messages are read from another stream, and may have overtaken the record.
	overtook := func(g string) bool { return n.log.Activity(forward.KeyOf(true, []byte(g))).StoredAt > r.StoredAt }
	c.Late = r.Late || r.StoredAt != 0 && slices.ContainsFunc(c.In, overtook)
	n.config.Followed(c)
}

// awaitApplied waits until this node has applied a user's record, or has no use for it.
func (n *node) awaitApplied(ctx context.Context, user string, seq uint64) error {
	for {
		_, changed := n.table.progress()
		if n.role.hasApplied(user, seq) {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(store.ErrUnavailable, ctx.Err())
		case <-changed:
		}
	}
}
