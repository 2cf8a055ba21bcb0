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
func (n *node) Follow(ctx context.Context, user, group string, in bool) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, n.client.Knobs.Timeout.Get())
	defer cancel()
	for !n.log.Ready() && ctx.Err() == nil {
		streams.Sleep(ctx, streams.ReadyPoll)
	}
	groups, seq, err := n.writeFollow(ctx, user, group, in)
	if err != nil {
		return nil, err
	}
	return groups, n.awaitApplied(ctx, user, seq)
}

// writeFollow changes a user's record with a compare-and-swap, and returns its groups and position. The calls
// on one node take turns, because n competing calls would need up to n*n/2 attempts.
func (n *node) writeFollow(ctx context.Context, user, group string, in bool) ([]string, uint64, error) {
	unlock, err := n.writing.lock(ctx, user)
	if err != nil {
		return nil, 0, errors.Join(store.ErrUnavailable, err)
	}
	defer unlock()
	for ctx.Err() == nil {
		groups, seq, err := n.client.FollowsOf(ctx, user)
		if err != nil {
			return nil, 0, errors.Join(store.ErrUnavailable, err)
		}
		at := slices.Index(groups, group)
		switch {
		case in == (at >= 0):
			return groups, seq, nil
		case !in:
			groups = slices.Delete(groups, at, at+1)
		case len(groups) >= store.FollowsMax:
			return nil, 0, store.ErrFollows
		default:
			groups = append(groups, group)
			if err := n.startGroupCursor(ctx, user); err != nil {
				return nil, 0, err
			}
		}
		data, _ := json.Marshal(streams.FollowsRecord{Groups: groups})
		ack, err := n.client.JS.Publish(ctx, streams.FollowsSubject(user), data, jetstream.WithExpectLastSequencePerSubject(seq))
		if err == nil {
			return groups, ack.Sequence, nil
		}
		if !streams.IsConflict(err) {
			return nil, 0, errors.Join(store.ErrUnavailable, err)
		}
	}
	return nil, 0, store.ErrUnavailable
}

// startGroupCursor makes a user who follows their first group start at the end of the log.
func (n *node) startGroupCursor(ctx context.Context, user string) error {
	to := store.GroupsOf(user)
	cursors, err := n.cursors.Load(ctx, to)
	if err != nil || cursors[to].Seq != 0 {
		return err
	}
	s, err := n.client.LeaderStream(ctx, streams.Messages) // this node may not have read the newest messages yet
	if err != nil {
		return errors.Join(store.ErrUnavailable, err)
	}
	if err := n.cursors.Raise(ctx, to, s.CachedInfo().State.LastSeq); err != nil { // before any node hears of the follow
		return errors.Join(store.ErrUnavailable, err)
	}
	return nil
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
	overtaken := func() bool {
		return slices.ContainsFunc(c.In, func(g string) bool {
			return n.log.Activity(forward.KeyOf(true, []byte(g))).StoredAt > r.StoredAt
		})
	}
	c.Late = r.Late || r.StoredAt != 0 && overtaken()
	if r.StoredAt != 0 && n.records.loaded.Load() {
		c.Overtaken = overtaken
	}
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
