package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// leave removes a keeper that a scale-down has dropped, while it can still vote for its own
// removal. A keeper that only restarts stays a member, and gets errNeeded while it should not stop.
func leave(ctx context.Context, keepers *keeperapi.Client, c cluster, statefulSet, pod string) error {
	set, err := c.scale(ctx, statefulSet)
	if err != nil || set.replicas == 0 {
		return err
	}
	if set.dropped(pod) {
		return removeKeeper(ctx, keepers, pod)
	}
	status, err := keepers.Status(ctx)
	if err != nil {
		return err
	}
	return keepersCanSpare(status.Members, pod)
}

var errNeeded = errors.New("the other keepers have no majority without this one: repair the pods that are not ready")

// keepersCanSpare returns errNeeded if the keepers would lose their majority without the pod. A rollout of a
// StatefulSet with parallel pods does not wait for an unready pod with a lower number.
func keepersCanSpare(members []keeperapi.Member, pod string) error {
	voters, others := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		if !m.Known && !m.Leader {
			return errors.New("no leader has reported the health of the keepers")
		}
		voters++
		if m.ID != pod && (m.OK || m.Leader) {
			others++
		}
	}
	if voters > 2 && 2*others <= voters { // fewer voters can never spare one
		return errNeeded
	}
	return nil
}

// holdKeeper repeats step for up to hold while it returns errNeeded. Other errors end the wait after timeout, so that
// a cluster without a leader can be restarted or uninstalled. Without a hold, errNeeded is ignored.
func holdKeeper(ctx context.Context, timeout, hold time.Duration, step func(context.Context) error) error {
	for end := time.Now().Add(hold); ; pause(ctx, time.Second) {
		needed := false
		err := retry(ctx, timeout, func(ctx context.Context) error {
			err := step(ctx)
			needed = errors.Is(err, errNeeded)
			if needed {
				return nil
			}
			return err
		})
		if !needed || hold == 0 {
			return err
		}
		if !time.Now().Before(end) {
			return fmt.Errorf("gave up after %s: %w", hold, errNeeded)
		}
	}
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
