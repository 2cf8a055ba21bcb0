package erase

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	// frameWait is how long a deletion waits for the store to take its frame. The deletion itself needs no store.
	frameWait = time.Second
	// restFactor keeps the passes of Announce from taking more than a fifth of the time.
	restFactor = 4
	// announceRetry is the pause after a pass that has failed.
	announceRetry = 5 * time.Second
)

// announce stores the frame of a deletion, or leaves that to a pass over the store.
func (e *Eraser) announce(ctx context.Context, frame store.Deleted) {
	if len(e.Shards()) == 0 || e.Store == nil {
		return
	}
	if frame.User == "" && frame.Group == "" {
		e.announceSoon()
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), frameWait)
	defer cancel()
	if _, err := store.WriteAll(ctx, e.Store.Write, frame.Write()); err != nil {
		e.announceSoon()
	}
}

func (e *Eraser) announceSoon() {
	select {
	case e.announceNow <- struct{}{}:
	default:
	}
}

// runAnnouncements makes the passes that announceSoon asks for, until ctx ends. If the node stops first, the next sweep
// stores the frames.
func (e *Eraser) runAnnouncements(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.announceNow:
		}
		began := time.Now()
		shards, err := e.openShards(ctx)
		for i := 0; err == nil && i < len(shards); i++ {
			err = shards[i].Maintenance.Announce(ctx)
		}
		rest := restFactor * time.Since(began)
		if err != nil {
			e.Log.Debug("the deleted frames are postponed", "err", err)
			e.announceSoon()
			rest = announceRetry
		}
		streams.Sleep(ctx, rest)
	}
}
