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

	"github.com/pushfleet/pushfleet/internal/system/durable"
)

const (
	globalAccount = server.DEFAULT_GLOBAL_ACCOUNT
	wipedFile     = "wiped" // Wipe.Entry of the last wipe
	// sweptFile has Wipe.Entry and Wipe.Upto. Release 0.8.0 advances wipedFile past the entries of sweeps, which it ignores.
	sweptFile = "swept"
)

// Wipe describes deleted records that are to be overwritten.
type Wipe struct {
	Entry uint64 // its number, for Wiped
	Upto  int64  // the time of the latest deletion that it completes, for Swept; may be 0
	// After has, for each stream, a position that was written after the records were deleted.
	After map[string]uint64
	// Covers reports whether a record is one of them. It must never cover a record that is not deleted.
	Covers func(stream string, seq uint64, subject, payload []byte) bool
	// Also, if set, removes them from other files, before the wipe counts as done.
	Also func() error
}

// streamsRoot is the directory of the streams in use. It is "" for a single store after BeginGrowth.
func (f files) streamsRoot() string {
	dir, _ := f.store.dirOf() // the engine was opened with it
	return dir
}

// Path returns a path inside the directory of the replica. It returns "" if r is nil, or has begun to grow.
func (r *Replica) Path(name string) string {
	if r != nil {
		if dir := r.streamsRoot(); dir != "" {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

// Wiped returns the Entry of the last Wipe. ok is false if the replica has no Path.
func (r *Replica) Wiped() (entry uint64, ok bool) {
	path := r.Path(wipedFile)
	text, _ := os.ReadFile(path)
	entry, _ = strconv.ParseUint(string(text), 10, 64)
	return entry, path != ""
}

// Swept returns the Entry and the Upto that the replica has reached.
func (r *Replica) Swept() (entry uint64, upto int64) {
	text, _ := os.ReadFile(r.Path(sweptFile))
	_, _ = fmt.Sscan(string(text), &entry, &upto) // without the file, the replica starts at the first entry
	return entry, upto
}

// OldCopies returns the directories below dir, a Store.Dir, that hold streams which are not in use. r may be nil.
func (r *Replica) OldCopies(format Format, dir string) (old []string) {
	entries, _ := os.ReadDir(dir) // a node without a store has no such directory
	for _, entry := range entries {
		if path := filepath.Join(dir, entry.Name()); exists(format.StreamsDir(path)) && path != r.Path("") {
			old = append(old, path)
		}
	}
	return old
}

// Wipe overwrites deleted records in this node's replica, and all applied entries of its raft logs.
// It first waits until the replica has applied the deletions. One goroutine at a time may call it.
func (r *Replica) Wipe(ctx context.Context, w Wipe) error {
	dir := r.streamsRoot()
	if err := r.store.Format.FinishWipe(dir); err != nil {
		return err
	}
	if err := poll(ctx, func() error { return r.hasApplied(w.After) }); err != nil {
		return err
	}
	logs, err := r.compactLogs(ctx, w.After)
	if err != nil {
		return err
	}
	if err := r.store.Format.Wipe(ctx, dir, slices.Collect(maps.Keys(w.After)), logs, w.Covers); err != nil {
		return err
	}
	if w.Also != nil {
		if err := w.Also(); err != nil {
			return err
		}
	}
	if err := durable.WriteFile(filepath.Join(dir, wipedFile), strconv.AppendUint(nil, w.Entry, 10), 0o600); err != nil {
		return err
	}
	_, upto := r.Swept()
	return durable.WriteFile(filepath.Join(dir, sweptFile), fmt.Appendln(nil, w.Entry, max(upto, w.Upto)), 0o600)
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
func (r *Replica) hasApplied(positions map[string]uint64) error {
	have, err := r.server.positions()
	if err != nil {
		return err
	}
	for stream, seq := range positions {
		if have[stream] < seq && exists(filepath.Join(r.store.Format.StreamsDir(r.streamsRoot()), stream)) {
			return fmt.Errorf("the replica of %s has not caught up", stream)
		}
	}
	return nil
}

// compactLogs makes the raft logs of streams give up all entries that are committed now. It returns
// the first entry that each log still needs, by raft group.
func (r *Replica) compactLogs(ctx context.Context, streams map[string]uint64) (first map[string]uint64, err error) {
	if !r.replicated() {
		return nil, nil
	}
	committed, first := map[string]uint64{}, map[string]uint64{}
	return first, poll(ctx, func() error {
		info, err := r.server.report(&server.JSzOptions{Account: globalAccount, Streams: true, RaftGroups: true})
		if err != nil || info.Disabled {
			return errors.Join(errors.New("the replica is offline"), err)
		}
		for _, s := range streamsIn(info) {
			if _, wanted := streams[s.Name]; !wanted || first[s.RaftGroup] > 0 {
				continue
			}
			if _, known := committed[s.RaftGroup]; !known {
				committed[s.RaftGroup] = r.server.raftGroup(s.RaftGroup).Committed
			}
			err := r.server.JetStreamSnapshotStream(globalAccount, s.Name) // also an error if there is nothing new
			log := r.server.raftGroup(s.RaftGroup).WAL
			if log.FirstSeq <= committed[s.RaftGroup] {
				return errors.Join(fmt.Errorf("the raft log of %s is not compacted yet", s.Name), err)
			}
			first[s.RaftGroup] = log.FirstSeq
		}
		return nil
	})
}

func (n *natsServer) raftGroup(name string) server.RaftzGroup {
	if all := n.Raftz(&server.RaftzOptions{AccountFilter: globalAccount, GroupFilter: name}); all != nil {
		return (*all)[globalAccount][name]
	}
	return server.RaftzGroup{}
}
