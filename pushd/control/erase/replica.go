package erase

import (
	"context"
	"os"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/system/setaside"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	checkEvery = 10 * time.Second // for new entries in the log of erasures
	wipeMax    = 30 * time.Minute // of one attempt
)

// RunReplica applies the store's log of erasures to this node's replica, and deletes obsolete copies, until ctx ends.
func (e *Eraser) RunReplica(ctx context.Context, replica *engine.Replica) {
	if _, ok := replica.Wiped(); !ok {
		return
	}
	for pause := time.Second; ; {
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
		case <-time.After(pause):
		}
		e.deleteObsolete(ctx, replica)
		checked, err := e.wipe(ctx, replica)
		if pause = time.Second; checked {
			pause = checkEvery
		}
		e.mu.Lock()
		if err != nil && e.wipeErr == nil && ctx.Err() == nil {
			e.Log.Error("cannot overwrite deleted data in this node's replica; retrying", "err", err)
		}
		if checked { // an outage of the store does not make the failure go away
			e.wipeErr = err
		}
		e.mu.Unlock()
	}
}

// wipe applies the entries that the replica has not applied. checked is false while the store is away.
func (e *Eraser) wipe(ctx context.Context, replica *engine.Replica) (checked bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, wipeMax)
	defer cancel()
	b := e.Inbox(ctx, e.Shard)
	if b == nil || !b.Ready() {
		return false, nil
	}
	applied, _ := replica.Swept()
	w, err := b.Maintenance.Erasures(ctx, applied, recipients)
	if err != nil || w.Entry == 0 {
		return err == nil, nil // an outage of the store is reported elsewhere
	}
	w.Also = func() error {
		defer b.Backlog.DropCache()
		b.Feed.ReloadFollows() // the node may have missed the end of a follow, whose record is gone now
		if w.After[streams.Messages] == 0 {
			return nil
		}
		return b.Copy.Erase(ctx, w.Entry, w.After[streams.Messages], func(seq uint64, subject, data []byte) bool {
			return w.Covers(streams.Messages, seq, subject, data)
		})
	}
	if err := replica.Wipe(ctx, w); err != nil {
		return true, err
	}
	e.Log.Info("overwrote deleted data in this node's replica")
	return true, nil
}

func (e *Eraser) oldCopies(replica *engine.Replica) (paths []string, err error) {
	paths, err = setaside.List(e.StateDir)
	if _, open := replica.Wiped(); open || !e.OwnsReplica() { // a closed replica is no old copy
		paths = append(replica.OldCopies(natsformat.Format{}, e.Dir), paths...)
	}
	return paths, err
}

// deleteObsolete deletes the copies that were set aside and are of no use, once the replicas are verified.
func (e *Eraser) deleteObsolete(ctx context.Context, replica *engine.Replica) {
	paths, _ := e.oldCopies(replica) // describeReplica reports the error
	paths = slices.DeleteFunc(paths, func(path string) bool { return !setaside.Obsolete(path, e.AgeMax(), time.Now()) })
	if len(paths) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	if b := e.Inbox(ctx, e.Shard); b == nil || !b.Ready() || !b.Maintenance.Verified(ctx) {
		return
	}
	for _, path := range paths {
		if os.RemoveAll(path) == nil { // a copy that belongs to root stays, and is reported
			e.Log.Info("deleted a copy of the store that is no longer needed", "folder", path)
		}
	}
}

// describeReplica adds the state of the disk to a response, and has the node look for work that it owes.
func (e *Eraser) describeReplica(q *request, r *response) {
	replica := e.Replica()
	_, open := replica.Wiped()
	_, r.Wiped = replica.Swept()
	r.Replica = open || e.OwnsReplica() // it may be closed for an upgrade or a recovery, and is wiped once it has opened
	owed := r.Replica && r.Wiped < *q.Wiped
	if owed {
		select {
		case e.wake <- struct{}{}:
		default:
		}
	}
	var err error
	if r.OldCopies, err = e.oldCopies(replica); err != nil {
		r.Done, r.Error = false, "cannot look for old copies of the store: "+err.Error()
	}
	if *q.Wiped > 0 && !owed {
		if err := e.Record.Compact(); err != nil { // its file may still name erased users
			r.Done, r.Error = false, err.Error()
		}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if r.Done = r.Done && !owed; owed && e.wipeErr != nil {
		r.Error = e.wipeErr.Error()
	}
}
