package store

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// Config is what a member needs. It does not change while the member runs.
type Config struct {
	ID        string   // name of the member, 1 to 64 bytes; stays the same when its address changes
	Dir       string   // state directory, created if missing; one process at a time
	Listen    string   // host:port for the other members; port 0 = any
	Advertise string   // host:port that the others dial; "" = the address listened on
	TLS       TLSFiles // all empty = plain, on loopback only
	// Revoked reports whether a public key (PKIX) is refused although the CA has signed it; it may be nil.
	Revoked func(publicKey []byte) bool
	// CheckCaller may refuse an incoming connection without TLS; it may be nil.
	CheckCaller func(net.Conn) error
	Network     Network // nil = TCP

	// Join lists addresses of members. Expect 0: ask these to be let in.
	// Expect n: found a new cluster together with exactly these n addresses,
	// one's own among them or added. Both do nothing on a member that has state.
	Join   []string
	Expect int
	// Rejoin makes a member that was removed ask those of Join to let it in again, with its state.
	Rejoin bool
	// Copied is called once if this member runs on a copy of the state of a member that runs at address. It may be nil.
	Copied func(address string)

	Machine Machine
	Log     *slog.Logger // nil = discard
	Timing  Timing       // zero fields = DefaultTiming

	SnapshotEntries uint64 // entries after which a snapshot is taken, 0 = 8192
	TrailingEntries uint64 // entries kept behind a snapshot for members that lag, 0 = 8192
	InflightMax     int    // concurrent Applies before ErrBusy, 0 = 1024
	VotersMax       int    // members beyond stay without vote, 0 = 5
	CommandMax      int    // bytes in one command, 0 = 1 MiB

	files   types.VFS                               // tests: where the log is written; nil = the directory
	segment int                                     // tests: bytes of a segment of the log; 0 = walSegment
	stable  func(raft.StableStore) raft.StableStore // tests: stands before the disk; nil = nothing
}

// Timing holds how long members wait for one another.
//
// A follower looks for a new leader after Heartbeat without contact, plus up to
// twice that by chance: its timer runs Heartbeat to 2×Heartbeat and is started
// again if there was contact within the last Heartbeat. With pre-votes a
// majority must have missed the leader. So the next leader comes after at most
// 3×Heartbeat and two round trips with a disk write each, if votes do not
// split: 0.75 s for 250 ms. The leader sends heartbeats every Heartbeat/10 to
// Heartbeat/5, and they pass by the disk, so that only a pause of the whole
// process of more than Heartbeat causes a needless election.
type Timing struct {
	Heartbeat time.Duration // without contact until a follower asks for votes, ≥ 5 ms
	Election  time.Duration // a candidate's wait for votes (to 2×), and the bound on a transfer; ≥ Heartbeat
	// Lease is how long a leader serves without contact to a majority. It must
	// not exceed Heartbeat: the old leader has then gone before a new one comes.
	Lease time.Duration
	// Commit is how late followers learn of a commit without traffic (to 2×).
	Commit time.Duration
	RPC    time.Duration // one call between members
	Retry  time.Duration // between attempts to join
	Health time.Duration // between looks at the members' health by the leader
	Stable time.Duration // a new member keeps up this long before it may vote

	Disk time.Duration // the start waits this long for its disk

	SnapshotCheck time.Duration // between looks whether a snapshot is due
}

// DefaultTiming suits members whose round trip is below 20 ms.
func DefaultTiming() Timing {
	return Timing{
		Heartbeat: 250 * time.Millisecond,
		Election:  250 * time.Millisecond,
		Lease:     200 * time.Millisecond,
		Commit:    5 * time.Millisecond,
		RPC:       2 * time.Second,
		Retry:     250 * time.Millisecond,
		Health:    500 * time.Millisecond,
		Stable:    5 * time.Second,
		Disk:      2 * time.Second,

		SnapshotCheck: 30 * time.Second,
	}
}

func (c Config) withDefaults() Config {
	orElse(&c.Log, slog.New(slog.DiscardHandler))
	orElse(&c.SnapshotEntries, 8192)
	orElse(&c.TrailingEntries, 8192)
	orElse(&c.InflightMax, 1024)
	orElse(&c.VotersMax, 5)
	orElse(&c.CommandMax, 1<<20)
	orElse(&c.segment, walSegment)
	orElse(&c.Network, Network(tcp{}))
	orElse(&c.files, types.VFS(fs.New()))
	d := DefaultTiming()
	t := &c.Timing
	orElse(&t.Heartbeat, d.Heartbeat)
	orElse(&t.Election, max(d.Election, t.Heartbeat))
	orElse(&t.Lease, min(d.Lease, t.Heartbeat))
	orElse(&t.Commit, d.Commit)
	orElse(&t.RPC, d.RPC)
	orElse(&t.Retry, d.Retry)
	orElse(&t.Health, d.Health)
	orElse(&t.Stable, d.Stable)
	orElse(&t.Disk, d.Disk)
	orElse(&t.SnapshotCheck, d.SnapshotCheck)
	return c
}

// orElse fills in a value that was left at zero.
func orElse[T comparable](p *T, value T) {
	var zero T
	if *p == zero {
		*p = value
	}
}

func (c Config) check() error {
	switch {
	case c.ID == "" || len(c.ID) > idMax:
		return fmt.Errorf("invalid id %q: a member id must have 1 to %d bytes", c.ID, idMax)
	case c.Dir == "":
		return errors.New("a member needs a state directory")
	case c.Machine == nil:
		return errors.New("a member needs a state machine")
	case c.Expect < 0 || c.Expect > membersMax || len(c.Join) > membersMax:
		return fmt.Errorf("a cluster can have at most %d members", membersMax)
	}
	if c.Advertise != "" {
		if host, port, err := net.SplitHostPort(c.Advertise); err != nil || host == "" || port == "" {
			return fmt.Errorf("invalid advertise address %q: expected HOST:PORT", c.Advertise)
		}
	}
	for _, a := range c.Join {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return fmt.Errorf("invalid join address %q: expected HOST:PORT: %w", a, err)
		}
	}
	return raft.ValidateConfig(raftConfig(c))
}

func raftConfig(c Config) *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(c.ID)
	r.HeartbeatTimeout = c.Timing.Heartbeat
	r.ElectionTimeout = c.Timing.Election
	r.LeaderLeaseTimeout = c.Timing.Lease
	r.CommitTimeout = c.Timing.Commit
	r.SnapshotInterval = c.Timing.SnapshotCheck
	r.SnapshotThreshold = c.SnapshotEntries
	r.TrailingLogs = c.TrailingEntries
	r.MaxAppendEntries = 256 // commands per fsync under load; a command is small
	r.ShutdownOnRemove = false
	r.NoLegacyTelemetry = true // two counters per call instead of four; no sink is set anyway
	r.Logger = hclogger(c.Log)
	return r
}
