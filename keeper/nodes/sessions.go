// Package nodes is what a leader does for the nodes: it takes them in, tells each
// what it must hold, asks them before a commit whether they would take it, hears
// how far they have come, writes their signs of life into the replicated state,
// and takes rollouts from step to step.
//
// All sessions wait on one Go channel, which is closed at each commit. Each session then reads its node's changes
// from a single revision of the state. Only a limited number of sessions read the state at once, so a burst of
// changes cannot starve the goroutines that send Raft heartbeats.
//
// Acknowledgements stay in the leader's memory, and are replicated with the node's next heartbeat. After an election,
// the nodes resend their acknowledgements to the new leader. Rejected changes, health changes, new nodes and failed
// nodes are committed immediately.
//
// After an election, the nodes also send the list of nodes and the fleet secret to the new leader (peers.go). The
// leader generates a new secret only if none of the remaining nodes can supply the old secret. The leader marks its
// list as partial until it has heard from every node with a valid lease.
//
// # Configuration items
//
// Documents are uploaded with a separate command. That command does not create a revision, and it deletes documents
// that are no longer needed. Before a session sends a frame, it sends every document that the frame refers to, so the
// leader does not track which documents a node has. A node writes the documents to disk before the values. If a file
// is missing or damaged, the node asks for all values again.
//
// The pre-flight check of a document asks every node, because the result depends on settings that are not part of the
// node's schema.
package nodes

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/keeper/state"
	"github.com/pushfleet/pushfleet/keeper/watch"
)

// Config is what Sessions need; it does not change.
type Config struct {
	State *state.State
	Hub   *watch.Hub
	// Propose commits a command; it stamps the time.
	Propose func(context.Context, state.Command) (keeperapi.Result, error)
	Now     func() keeperapi.Time
	Member  string
	Cluster func() string
	Log     *slog.Logger
	Timing  Timing
	// RolloutMoved is called after the leader has advanced a rollout. It may be nil.
	RolloutMoved func(ctx context.Context, id string)
	Inside       string // node that this keeper is a part of, and that comes to it for certain
}

// Timing holds how often nodes and keepers hear of each other.
type Timing struct {
	Beat   time.Duration // a node's signs of life, and the keeper's
	Lease  time.Duration // a node is dead without a sign of life for so long; ≥ 3 beats
	Renew  time.Duration // a lease is written again when it is this old
	Gather time.Duration // signs of life go into one command for so long
	Check  time.Duration // a node's answer before a commit
	Write  time.Duration // a node that takes nothing for so long is hung up on
}

// DefaultTiming suits thousands of nodes on a LAN.
func DefaultTiming() Timing {
	return Timing{Beat: 2 * time.Second, Lease: 10 * time.Second, Renew: 3 * time.Second,
		Gather: 100 * time.Millisecond, Check: time.Second, Write: 5 * time.Second}
}

// SessionsMax bounds the sessions of one member.
const SessionsMax = 20_000

// Sessions holds the sessions while its member leads. Its methods may be called
// from any goroutine.
type Sessions struct {
	cfg    Config
	checks atomic.Uint64 // ids of checks
	// turns bounds how many sessions look at a commit at the same time. It wakes
	// thousands of goroutines; if all were ready to run at once, those that hold
	// the leadership would wait behind them.
	turns  chan struct{}
	tokens tokenFrame
	peers  Peers
	uses   uses
	trials trials
	tooOld tooOld
	// recording is held from reading the record of the stores until its successor is committed.
	recording sync.Mutex
	// informed has the names of the tokens with which nodes got the fleet's secret.
	informed  sync.Map
	documents documentFrames

	mu       sync.Mutex
	open     bool
	sessions map[string]*session // by node
	waiters  map[*waiter]struct{}

	news  chan struct{} // 1: a session has something to report soon
	broke chan broken
}

// New returns sessions that are closed.
func New(cfg Config) *Sessions {
	if cfg.Timing == (Timing{}) {
		cfg.Timing = DefaultTiming()
	}
	return &Sessions{cfg: cfg, sessions: map[string]*session{}, waiters: map[*waiter]struct{}{}, tooOld: tooOld{nodes: map[string]oldHello{}},
		turns: make(chan struct{}, 2*runtime.GOMAXPROCS(0)), news: make(chan struct{}, 1), broke: make(chan broken, brokeMax)}
}

// Open lets nodes in, reports them and does the rest of a leader's work for them
// until ctx ends; then it sends all away,
// to the leader's API address that away returns ("" if not known).
func (d *Sessions) Open(ctx context.Context, away func() string) {
	d.peers.Lead()
	d.trials.lead(d.cfg.State.Revision())
	d.mu.Lock()
	d.open = true
	d.mu.Unlock()
	var steering sync.WaitGroup
	steering.Go(func() { d.steer(ctx) })
	steering.Go(func() { d.keepUses(ctx) })
	d.report(ctx)
	steering.Wait()
	d.peers.Resign()
	d.mu.Lock()
	d.open = false
	all := slices.Collect(maps.Values(d.sessions))
	d.mu.Unlock()
	bye := &keeperapi.Bye{Reason: "this keeper is no longer the leader", Leader: away(), WithinMS: spread(len(all))}
	for _, s := range all {
		s.end(bye)
	}
}

// spread is over how many milliseconds so many nodes come back.
func spread(nodes int) int64 { return min(int64(nodes)/10, 2000) }

// Len returns the number of sessions.
func (d *Sessions) Len() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.sessions)
}

// Seen is what a session knows of its node beside the replicated state.
type Seen struct {
	Applied  uint64 // revision that it holds
	Acked    uint64 // the last revision that changed its own values
	Nacked   uint64
	Reason   string
	Drift    []keeperapi.Drift
	Reported bool // the fields below are from a heartbeat
	Load     map[string]float64
	Figures  map[string]float64
	Harms    []keeperapi.Harm
	Problems []keeperapi.Problem
}

// Seen returns all sessions by node. Slices and maps must not be changed.
func (d *Sessions) Seen() map[string]Seen {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make(map[string]Seen, len(d.sessions))
	for id, s := range d.sessions {
		out[id] = s.seen()
	}
	return out
}

// covered returns the sessions that f wants.
func (d *Sessions) covered(f func(id string, labels map[string]string) bool) []*session {
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []*session
	for id, s := range d.sessions {
		if f(id, s.join.Labels) {
			out = append(out, s)
		}
	}
	return out
}

// enter makes s the session of its node. A node that is still heard under the
// same name from another process keeps the name.
func (d *Sessions) enter(s *session) *keeperapi.Error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.open {
		return &keeperapi.Error{Code: keeperapi.CodeNotLeader, Message: "this keeper is not the leader; try another keeper"}
	}
	if len(d.sessions) >= SessionsMax {
		return &keeperapi.Error{Code: keeperapi.CodeTooMany, Message: "this keeper has reached its session limit; split the fleet"}
	}
	old := d.sessions[s.join.ID]
	if no := s.displaces(old); no != nil {
		return no
	}
	d.sessions[s.join.ID] = s
	if old != nil {
		go old.end(&keeperapi.Bye{Reason: "the node has opened another session"}) // ends when it is told, or cannot be
	}
	return nil
}

// leave forgets a session, unless another has taken its place.
func (d *Sessions) leave(s *session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sessions[s.join.ID] == s {
		delete(d.sessions, s.join.ID)
	}
}

// reportMax bounds the nodes of one command.
const reportMax = 1000

// wake has the reports gathered soon.
func (d *Sessions) wake() {
	select {
	case d.news <- struct{}{}:
	default:
	}
}

// report writes signs of life into the state until ctx ends: soon after an
// answer or a change of health, otherwise when leases grow old. A failed
// command is not repeated as such; the next one has what is true then.
func (d *Sessions) report(ctx context.Context) {
	renew := time.NewTicker(d.cfg.Timing.Renew / 4)
	defer renew.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-renew.C:
		case <-d.news:
			select { // others answer at the same time
			case <-ctx.Done():
				return
			case <-time.After(d.cfg.Timing.Gather):
			}
		}
		d.reportOnce(ctx)
	}
}

func (d *Sessions) reportOnce(ctx context.Context) {
	now := time.Now()
	d.lookAtPeers(ctx, now)
	var batch []keeperapi.NodeReport
	for _, s := range d.covered(func(string, map[string]string) bool { return true }) {
		if r := s.due(now, d.cfg.Timing); r != nil {
			batch = append(batch, *r)
		}
		if len(batch) == reportMax {
			d.commit(ctx, batch)
			batch = nil
		}
	}
	if len(batch) > 0 {
		d.commit(ctx, batch)
	}
}

func (d *Sessions) commit(ctx context.Context, batch []keeperapi.NodeReport) {
	r, err := d.cfg.Propose(ctx, state.Command{Op: state.OpReport, Body: keeperapi.Report{Nodes: batch}})
	if err != nil {
		if !errors.Is(err, context.Canceled) {
			d.cfg.Log.Debug("cannot record node heartbeats", "nodes", len(batch), "err", err)
		}
		for i := range batch {
			if s := d.session(batch[i].ID); s != nil {
				s.again()
			}
		}
		return
	}
	for _, id := range r.Unknown { // forgotten, or of another start: it must say hello again
		if s := d.session(id); s != nil {
			go s.end(&keeperapi.Bye{Reason: "this node is no longer registered with the keepers"}) // ends when it is told, or cannot be
		}
	}
}

func (d *Sessions) session(id string) *session {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.sessions[id]
}

// waiter counts nodes that have not come as far as a revision.
type waiter struct {
	revision uint64
	left     map[string]struct{} // by name: a node may come back in another session
	nacked   []keeperapi.Refusal
	last     time.Time
	done     chan struct{}
}

// progress notes that a node has come to a revision, or refused it.
func (d *Sessions) progress(s *session, revision uint64, no *keeperapi.Refusal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for w := range d.waiters {
		if _, in := w.left[s.join.ID]; in && revision >= w.revision {
			w.arrived(s.join.ID, no)
		}
	}
}

// arrived needs the lock of Sessions.
func (w *waiter) arrived(node string, no *keeperapi.Refusal) {
	delete(w.left, node)
	if no != nil {
		w.nacked = append(w.nacked, *no)
	}
	if w.last = time.Now(); len(w.left) == 0 {
		close(w.done)
	}
}

// Await waits until all nodes with a session that f wants have applied or
// refused a revision, or ctx ends, and says how far they are. since is when the
// change was asked for.
func (d *Sessions) Await(ctx context.Context, revision uint64, since time.Time, f func(id string, labels map[string]string) bool) *keeperapi.Applied {
	w := &waiter{revision: revision, left: map[string]struct{}{}, last: time.Now(), done: make(chan struct{})}
	out := &keeperapi.Applied{Revision: revision}
	d.mu.Lock()
	for id, s := range d.sessions {
		if f(id, s.join.Labels) {
			w.left[id] = struct{}{}
		}
	}
	out.Of = len(w.left)
	for id := range w.left {
		if at := d.sessions[id].seen(); at.Applied >= revision || at.Nacked >= revision {
			var no *keeperapi.Refusal
			if at.Applied < revision {
				no = &keeperapi.Refusal{Node: id, Reason: at.Reason}
			}
			w.arrived(id, no)
		}
	}
	if out.Of > 0 && len(w.left) > 0 {
		d.waiters[w] = struct{}{}
	} else if out.Of == 0 {
		close(w.done)
	}
	d.mu.Unlock()
	select {
	case <-w.done:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.waiters, w)
	out.Pending = slices.Sorted(maps.Keys(w.left))
	out.Applied, out.Nacked = out.Of-len(w.left)-len(w.nacked), w.nacked
	out.Pending = out.Pending[:min(len(out.Pending), keeperapi.NamesMax)]
	out.TookMS = float64(w.last.Sub(since)) / float64(time.Millisecond)
	if len(w.left) > 0 {
		out.TookMS = float64(time.Since(since)) / float64(time.Millisecond)
	}
	return out
}
