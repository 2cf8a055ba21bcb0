package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// leave removes a keeper that a scale-down has dropped, while it can still vote for its own
// removal. A keeper that only restarts stays a member.
func leave(ctx context.Context, keepers *keeperapi.Client, c cluster, statefulSet, pod string) error {
	set, err := c.scale(ctx, statefulSet)
	if err != nil || !set.dropped(pod) {
		return err
	}
	return removeKeeper(ctx, keepers, pod)
}

// foundFleet returns why a new node should get no clients yet. /readyz cannot say so: a node
// that has lost its keepers must stay ready.
func foundFleet(s *pushdapi.Stats) error {
	if s.Follow.Connected || slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return !l.Silent && l.Received > 0 }) {
		return nil
	}
	return errors.New("the node has reached neither a keeper nor another node: check its log, and check that the keepers are ready")
}

// storeCanSpare returns why the store would lose its majority if the node stopped now.
// Kubernetes restarts the next pod once the last is ready, and a node is ready before its
// replica has caught up.
func storeCanSpare(s *pushdapi.Stats) error {
	if s.StoreDisk == nil || s.Inbox == nil || !slices.ContainsFunc(s.Inbox.Stores, func(o pushdapi.Store) bool { return o.Node != s.Node }) {
		return nil // no replica here, or no other replica runs
	}
	if s.Inbox.State == nil {
		return errors.New("the store has no leader")
	}
	for _, r := range s.Inbox.State.Replicas {
		if r.Node != s.Node && !r.InSync {
			return fmt.Errorf("the store's replica on %s is not in sync", r.Node)
		}
	}
	return nil
}

// retry calls f until it succeeds. After the timeout it returns the last error that was not caused by the timeout.
func retry(ctx context.Context, timeout time.Duration, f func(context.Context) error) (last error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ctx.Err() == nil {
		err := f(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		pause(ctx, 500*time.Millisecond)
	}
	return fmt.Errorf("gave up after %s: %w", timeout, cmp.Or(last, ctx.Err()))
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
