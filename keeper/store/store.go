// Package store replicates commands between the members of the keeper and
// feeds them, in one order, to a state machine: a durable log, snapshots,
// elections, membership and the transport between members. It is the only room
// that knows hashicorp/raft.
//
// The log is a raft-wal. log.go and log_tail.go list the guarantees that this library breaks, and work around them.
// The tests simulate a power failure at every sync. Followers apply a command about 9 ms after the leader, whose
// watchers do not wait for them.
//
// The members' port carries three kinds of streams: Raft traffic, queries between members, and API requests that a
// follower forwards to the leader. At most 1,024 requests are forwarded at once, so that they cannot starve the Raft
// traffic.
package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/timing/signal"
)

// Machine is the replicated state. All calls come from one goroutine. Apply
// must be deterministic: the same commands give the same state and the same
// results on every member, whatever the time or the place.
type Machine interface {
	// Apply executes one committed command. index grows, with gaps.
	Apply(index uint64, cmd []byte) (result []byte)
	// Snapshot returns the whole state of now as a function that encodes it,
	// once, while the machine goes on.
	Snapshot() (encode func() ([]byte, error))
	// Restore replaces the whole state by one that Snapshot returned. On an
	// error the old state must still be there.
	Restore(snapshot []byte) error
	// Versions returns the newest version among the commands so far, which every
	// member must read, and the newest that this machine reads. It may be called
	// from any goroutine.
	Versions() (written, read int)
}

// Store is one member. All methods may be called from any goroutine.
type Store struct {
	// static after Open
	cfg     Config
	log     *slog.Logger
	raft    *raft.Raft
	disk    *disk
	retry   *retryingDisk // before it
	link    *link
	calls   *transport // raft's side of link
	machine *replica
	slots   chan struct{} // one per Apply under way
	ident   *identity
	process string          // tells this run from that of a copy
	ctx     context.Context // ends with Close; all our goroutines watch it
	cancel  context.CancelFunc
	work    sync.WaitGroup

	lead        signal.Signal[Leadership]
	barrierTerm atomic.Uint64                     // the term in which this leader has committed an entry
	elections   atomic.Uint64                     // times this member became leader
	transfers   sync.Mutex                        // one transfer at a time
	silent      sync.Map                          // by member: since when its address has not responded; see refuseCopy
	health      atomic.Pointer[map[string]Health] // see healths
	confirmer   confirmer

	closing sync.Once
	closed  error
}

// Open starts a member: it replays what the directory holds and then finds the
// others in the background. It returns an error when the configuration, the
// directory or the address cannot be used. The member serves once Ready
// returns. Stop or Close ends it.
func Open(cfg Config) (*Store, error) {
	cfg = cfg.withDefaults()
	if err := cfg.check(); err != nil {
		return nil, err
	}
	d, err := openDisk(cfg)
	if err != nil {
		return nil, err
	}
	s, err := start(cfg, d)
	if err != nil {
		return nil, errors.Join(err, d.close())
	}
	return s, nil
}

func start(cfg Config, d *disk) (*Store, error) {
	ident, err := loadIdentity(cfg.Dir, cfg.ID)
	if err != nil {
		return nil, err
	}
	if err := ident.change(func(d *identityData) { d.Recovered = "" }); err != nil {
		return nil, err
	}
	s := &Store{
		cfg: cfg, log: cfg.Log, disk: d, ident: ident, process: rand.Text(),
		machine: newReplica(cfg.Machine),
		slots:   make(chan struct{}, cfg.InflightMax),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.machine.members = s.configured
	if s.link, err = newLink(cfg, ident, s.answer); err != nil {
		s.cancel()
		return nil, err
	}
	s.calls = &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: raftStreams{s.link.raft, s.link}, Logger: hclogger(cfg.Log), MaxPool: 3, Timeout: cfg.Timing.RPC,
		}),
		ctx: s.ctx, patience: 3 * cfg.Timing.RPC, calls: make(chan raft.RPC, 1), follows: s.follows,
	}
	var terms raft.StableStore = d.log
	if cfg.stable != nil {
		terms = cfg.stable(terms)
	}
	s.retry = &retryingDisk{LogStore: d.logs, StableStore: terms, ctx: s.ctx, pause: cfg.Timing.Retry, log: cfg.Log, deafen: s.link.deafen, aside: 3 * cfg.Timing.Heartbeat, startMax: cfg.Timing.Disk}
	s.raft, err = s.retry.start(func() (*raft.Raft, error) {
		return raft.NewRaft(raftConfig(cfg), s.machine, s.retry, s.retry, d.snaps, s.calls)
	})
	if err != nil {
		s.cancel()
		return nil, errors.Join(fmt.Errorf("start from %s: %w", cfg.Dir, errors.Join(err, s.machine.refused)), s.calls.Close(), s.link.Close())
	}
	s.spawn(s.calls.forward)
	s.link.serve()
	s.watchLeader()
	s.spawn(s.stayMember)
	s.spawn(s.lookAfter)
	if cfg.Copied != nil {
		s.spawn(s.watchForOriginal)
	}
	return s, nil
}

// spawn runs f until Close, which waits for it.
func (s *Store) spawn(f func(context.Context)) {
	s.work.Go(func() { f(s.ctx) })
}

// Stop hands the leadership over if this member has it, and closes. ctx bounds
// the handing over; after it the member closes all the same.
func (s *Store) Stop(ctx context.Context) error {
	if s.raft.State() == raft.Leader && s.otherVoters() > 0 {
		if err := s.Transfer(ctx, ""); err != nil {
			s.log.Warn("cannot transfer the leadership before stopping", "err", err)
		}
	}
	return s.Close()
}

// Close ends the member at once, like a crash that still closes its files. The
// others elect a new leader after an election timeout.
func (s *Store) Close() error {
	s.closing.Do(func() {
		s.cancel()
		err := errors.Join(s.calls.Close(), s.link.Close(), s.raft.Shutdown().Error())
		s.work.Wait()
		s.link.wait()
		s.closed = errors.Join(err, s.disk.close())
		s.lead.Set(Leadership{})
		s.lead.End()
		s.machine.applied.End()
	})
	return s.closed
}

// Ready waits until this member is in the configuration and knows a leader.
func (s *Store) Ready(ctx context.Context) error {
	for {
		l, changed := s.Leadership()
		if _, ok := s.member(s.cfg.ID); ok && l.ID != "" {
			return nil
		}
		select {
		case <-changed:
		case <-time.After(s.cfg.Timing.Retry): // a configuration makes no sound
		case <-s.ctx.Done():
			return ErrShutdown
		case <-ctx.Done():
			return fmt.Errorf("no leader yet: %w", ctx.Err())
		}
	}
}

// Addr is the address at which the others reach this member.
func (s *Store) Addr() string { return s.link.advertise }

// Stats is one look at a member.
type Stats struct {
	ID            string
	Cluster       string // random name, the same on all members
	Role          Role
	Term          uint64
	LeaderID      string
	LastIndex     uint64 // of the log
	Committed     uint64
	Applied       uint64 // last command executed here
	SnapshotIndex uint64
	LastContact   time.Duration // since the leader was heard, 0 on the leader, -1 never
	Elections     uint64        // times this member became leader since it started
	InFlight      int           // Applies under way
	Appends       uint64        // writes to the log, each with its fsync
	Entries       uint64        // in these
	AppendTime    time.Duration // all of them together
	AppendsFailed uint64        // of Appends
	DiskWaits     bool          // it waits for its disk, out of the cluster
	DiskFree      uint64        // bytes that the member may still write; 0 where that cannot be told
}

// Stats returns where this member stands.
func (s *Store) Stats() Stats {
	applied, _ := s.Applied()
	leader, _ := s.Leader()
	snapshot, _ := strconv.ParseUint(s.raft.Stats()["last_snapshot_index"], 10, 64)
	l := s.disk.log
	return Stats{
		ID: s.cfg.ID, Cluster: s.ident.cluster(),
		Role: s.State(), Term: s.raft.CurrentTerm(), LeaderID: leader,
		LastIndex: s.raft.LastIndex(), Committed: s.raft.CommitIndex(), Applied: applied,
		SnapshotIndex: snapshot, LastContact: s.lastContact(), Elections: s.elections.Load(),
		InFlight: len(s.slots),
		Appends:  l.appends.Load(), Entries: l.entries.Load(), AppendTime: time.Duration(l.nanos.Load()),
		AppendsFailed: l.failed.Load(), DiskWaits: s.retry.trouble() != nil, DiskFree: diskFree(s.cfg.Dir),
	}
}

func (s *Store) lastContact() time.Duration {
	if s.State() == Leader {
		return 0
	}
	last := s.raft.LastContact()
	if last.IsZero() {
		return -1
	}
	return time.Since(last)
}

// diskFree is what an unprivileged process may still write below dir, in bytes.
func diskFree(dir string) uint64 {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0
	}
	return max(st.Bavail*uint64(st.Bsize), 1)
}
