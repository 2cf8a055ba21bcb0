package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/pushfleet/pushfleet/internal/durable"
)

const (
	globalAccount = server.DEFAULT_GLOBAL_ACCOUNT
	wipedFile     = "wiped" // Wipe.Entry of the last wipe
)

// Wipe describes deleted records that are to be overwritten.
type Wipe struct {
	Entry uint64 // its number, for Wiped
	// After has, for each stream, a position that was written after the records were deleted.
	After map[string]uint64
	// Covers reports whether a record is one of them. It must never cover a record that is not deleted.
	Covers func(stream string, seq uint64, subject, payload []byte) bool
	// Also, if set, removes them from other files, before the wipe counts as done.
	Also func() error
}

// streamsRoot is the directory of the streams in use, or "" if the node has no replica.
func (e *Engine) streamsRoot() string {
	if e.server == nil || e.cfg.Store == nil {
		return ""
	}
	dir, _ := e.cfg.Store.dirOf() // the engine was opened with it
	return dir
}

// ReplicaPath returns a path inside the directory of this node's replica, or "" if it has none.
func (e *Engine) ReplicaPath(name string) string {
	if dir := e.streamsRoot(); dir != "" {
		return filepath.Join(dir, name)
	}
	return ""
}

// Wiped returns the Entry of the last Wipe of this node's replica. It is false if the node has none.
func (e *Engine) Wiped() (entry uint64, ok bool) {
	dir := e.streamsRoot()
	if dir == "" {
		return 0, false
	}
	text, _ := os.ReadFile(filepath.Join(dir, wipedFile))
	entry, _ = strconv.ParseUint(string(text), 10, 64)
	return entry, true
}

// OldCopies returns the directories below dir, a Store.Dir, that hold streams which are not in use.
// e may be nil.
func (e *Engine) OldCopies(format Format, dir string) (old []string) {
	entries, _ := os.ReadDir(dir) // a gateway has no such directory
	for _, entry := range entries {
		if path := filepath.Join(dir, entry.Name()); exists(format.StreamsDir(path)) && (e == nil || path != e.streamsRoot()) {
			old = append(old, path)
		}
	}
	return old
}

// Wipe overwrites deleted records in this node's replica, and all applied entries of its raft logs.
// It first waits until the replica has applied the deletions. One goroutine at a time may call it.
func (e *Engine) Wipe(ctx context.Context, w Wipe) error {
	dir := e.streamsRoot()
	if err := e.cfg.Store.Format.FinishWipe(dir); err != nil {
		return err
	}
	if err := poll(ctx, func() error { return e.hasApplied(w.After) }); err != nil {
		return err
	}
	logs, err := e.compactLogs(ctx, w.After)
	if err != nil {
		return err
	}
	if err := e.cfg.Store.Format.Wipe(ctx, dir, slices.Collect(maps.Keys(w.After)), logs, w.Covers); err != nil {
		return err
	}
	if w.Also != nil {
		if err := w.Also(); err != nil {
			return err
		}
	}
	return durable.WriteFile(filepath.Join(dir, wipedFile), strconv.AppendUint(nil, w.Entry, 10), 0o600)
}

// pollEvery is how often a wait for the replica checks it.
const pollEvery = 100 * time.Millisecond

// poll repeats check until it succeeds, and returns its last error if ctx ends first.
func poll(ctx context.Context, check func() error) error {
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pollEvery):
		}
	}
}

// hasApplied returns nil if this node's copies of the streams have reached the positions. A stream
// of which the node has no copy has nothing to reach.
func (e *Engine) hasApplied(positions map[string]uint64) error {
	have, err := e.positions()
	if err != nil {
		return err
	}
	for stream, seq := range positions {
		if have[stream] < seq && exists(filepath.Join(e.cfg.Store.Format.StreamsDir(e.streamsRoot()), stream)) {
			return fmt.Errorf("the replica of %s has not caught up", stream)
		}
	}
	return nil
}

// compactLogs makes the raft logs of streams give up all entries that are committed now. It returns
// the first entry that each log still needs, by raft group.
func (e *Engine) compactLogs(ctx context.Context, streams map[string]uint64) (first map[string]uint64, err error) {
	if e.cfg.Store.Copies == "" {
		return nil, nil
	}
	committed, first := map[string]uint64{}, map[string]uint64{}
	return first, poll(ctx, func() error {
		info, err := e.report(&server.JSzOptions{Account: globalAccount, Streams: true, RaftGroups: true})
		if err != nil || info.Disabled {
			return errors.Join(errors.New("the replica is offline"), err)
		}
		for _, account := range info.AccountDetails {
			for _, s := range account.Streams {
				if _, wanted := streams[s.Name]; !wanted || first[s.RaftGroup] > 0 {
					continue
				}
				if _, known := committed[s.RaftGroup]; !known {
					committed[s.RaftGroup] = e.raftGroup(s.RaftGroup).Committed
				}
				err := e.server.JetStreamSnapshotStream(globalAccount, s.Name) // also an error if there is nothing new
				log := e.raftGroup(s.RaftGroup).WAL
				if log.FirstSeq <= committed[s.RaftGroup] {
					return errors.Join(fmt.Errorf("the raft log of %s is not compacted yet", s.Name), err)
				}
				first[s.RaftGroup] = log.FirstSeq
			}
		}
		return nil
	})
}

func (e *Engine) raftGroup(name string) server.RaftzGroup {
	if all := e.server.Raftz(&server.RaftzOptions{AccountFilter: globalAccount, GroupFilter: name}); all != nil {
		return (*all)[globalAccount][name]
	}
	return server.RaftzGroup{}
}
