package erase

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	lookEvery = time.Minute
	// sweepAfter is how long a deletion waits for others, because a sweep reads the whole shard. The first store node
	// sweeps, and the others stand in for it after twice that time.
	sweepAfter = pushdapi.WipeDelay - lookEvery
	overdue    = time.Hour
)

// RunSweeps sweeps the shards that this node reads when their deletions are due, until stop is closed.
func (e *Eraser) RunSweeps(stop <-chan struct{}) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-stop; cancel() }() // ends with RunSweeps
	var announcements sync.WaitGroup
	defer announcements.Wait()
	announcements.Go(func() { e.runAnnouncements(ctx) })
	for {
		select {
		case <-stop:
			return
		case <-e.sweepNow:
			_ = e.sweepAll(ctx) // the regular sweep follows
		case <-pulse.After(lookEvery):
			e.sweepDue(ctx, time.Now())
		}
	}
}

func (e *Eraser) sweepDue(ctx context.Context, now time.Time) {
	var failure error
	for _, shard := range e.Shards() {
		if e.Record.Latest() == 0 {
			break
		}
		soon, cancel := context.WithTimeout(ctx, streams.RequestTimeout)
		b := e.Inbox(soon, shard)
		cancel()
		if b != nil && b.IsStoreNode() && b.Ready() {
			failure = cmp.Or(e.sweepIfDue(ctx, b, now), failure)
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.sweepErr = failure
}

// sweepIfDue returns an error only if the sweep is overdue. An outage of the store is reported elsewhere.
func (e *Eraser) sweepIfDue(ctx context.Context, b *inbox.Inbox, now time.Time) error {
	oldest, _ := b.Maintenance.Unswept(ctx)
	if waited := now.Sub(oldest); oldest.IsZero() || waited < sweepAfter || waited < 2*sweepAfter && !b.IsFirst() {
		return nil
	}
	err := e.sweep(ctx, b)
	if now.Sub(oldest) < overdue {
		return nil
	}
	return err
}

func (e *Eraser) sweep(ctx context.Context, b *inbox.Inbox) error {
	began := time.Now()
	var err error
	if e.EndDeletedJobs != nil {
		err = e.EndDeletedJobs(ctx)
	}
	if err == nil {
		err = b.Maintenance.Sweep(ctx, recipients, e.note)
	}
	if err == nil {
		e.Log.Info("removed the deleted messages from the store", "took", time.Since(began).Round(time.Millisecond))
	} else if ctx.Err() == nil {
		e.Log.Warn("cannot remove the deleted messages from the store yet; they stay unreadable", "err", err)
	}
	return err
}

func (e *Eraser) sweepAll(ctx context.Context) error {
	shards, err := e.openShards(ctx)
	for i := 0; err == nil && i < len(shards); i++ {
		err = e.sweep(ctx, shards[i])
	}
	return err
}

// Wipe sweeps all shards now, and waits for the replicas. An error is the store's.
func (e *Eraser) Wipe(ctx context.Context) (pushdapi.Wiped, error) {
	latest := e.Record.Latest()
	if err := e.sweepAll(ctx); err != nil {
		return pushdapi.Wiped{}, err
	}
	return e.describeWipe(ctx, latest, e.askAll(ctx, append(e.Peers(), e.Node), request{Wiped: &latest}, nil))
}

// Wiped says how far the disks are wiped. An error is the store's.
func (e *Eraser) Wiped(ctx context.Context) (pushdapi.Wiped, error) {
	latest := e.Record.Latest()
	return e.describeWipe(ctx, latest, e.askOnce(ctx, append(e.Peers(), e.Node), request{Wiped: &latest}))
}

func (e *Eraser) describeWipe(ctx context.Context, latest int64, responses map[string]*response) (w pushdapi.Wiped, err error) {
	shards, err := e.openShards(ctx)
	if err != nil {
		return w, err
	}
	for _, node := range e.Stopped() {
		responses[node] = nil
	}
	upto := latest
	for _, b := range shards {
		mark, err := b.Maintenance.Swept(ctx)
		if err != nil {
			return w, err
		}
		upto = min(upto, mark.Upto)
		if state := b.Log.Info(); !e.External && state.Cluster != nil {
			addSilentReplicas(responses, streams.WithNames(streams.StateOf(state, 0), e.Peers))
		}
	}
	w.Complete, w.ExternalStore = upto == latest, e.External && len(shards) > 0
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		r := responses[node]
		n := describeDisk(node, r)
		w.Nodes = append(w.Nodes, n)
		if n.State != pushdapi.NodeErased && latest > 0 {
			w.Complete = false
			if r == nil || len(r.OldCopies) > 0 {
				upto = 0
			} else {
				upto = min(upto, r.Wiped)
			}
		}
	}
	if upto > 0 {
		w.Upto = time.UnixMicro(upto).UTC()
	}
	return w, nil
}

// addSilentReplicas adds the replicas that are no longer among the nodes.
func addSilentReplicas(responses map[string]*response, state *pushdapi.StoreState) {
	for _, r := range state.Replicas {
		if _, asked := responses[r.Node]; !asked && r.Node != "" {
			responses[r.Node] = nil
		}
	}
}

func describeDisk(node string, r *response) pushdapi.ErasedNode {
	n := pushdapi.ErasedNode{Node: node, State: pushdapi.NodeErased, Replica: r != nil && r.Replica}
	switch {
	case r == nil:
		n.State, n.Detail = pushdapi.NodeUnreachable, "It wipes its disk when it returns; if it does not return, destroy the disk."
	case !r.Done:
		n.State, n.Detail = pushdapi.NodePending, "It continues by itself ("+cmp.Or(r.Error, "the wipe is not due yet, or still running")+")."
	case len(r.OldCopies) > 0:
		n.State, n.Detail = pushdapi.NodeOldCopy, "Its disk has an unused copy of the store, which may hold messages that the fleet has lost: export or delete "+strings.Join(r.OldCopies, " and ")+"."
	}
	return n
}

// Problem returns nil unless deleted data stays on the node's disk because of a failure.
func (e *Eraser) Problem() *pushdapi.Problem {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case e.wipeErr != nil:
		return &pushdapi.Problem{Code: pushdapi.ProblemEraseFailed,
			Message: "deleted data is still on this node's disk: " + e.wipeErr.Error() + "; the node keeps trying, so check its disk, or replace the replica"}
	case e.sweepErr != nil:
		return &pushdapi.Problem{Code: pushdapi.ProblemEraseFailed,
			Message: "data that was deleted over an hour ago is still in the store: " + e.sweepErr.Error() + "; the node keeps trying, so check pushctl store"}
	}
	return nil
}
