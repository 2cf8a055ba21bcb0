package manager

import (
	"context"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Figures is the part of a sample that needs locks of the NATS server or its clients, which
// may be held for as long as a write to the disk takes.
type Figures struct {
	Engine   *pushdapi.Engine
	Inbox    *pushdapi.Inbox
	Problems []pushdapi.Problem
}

// StartFigures begins to read the Figures. The returned function waits for them until ctx is done; it then returns
// older ones with their age. One goroutine at a time may call it.
func (r *Manager) StartFigures() func(ctx context.Context) (f Figures, age time.Duration) {
	return r.slowFigures.start(r.readFigures)
}

func (r *Manager) readFigures() Figures {
	all := Figures{Inbox: r.figures(), Problems: r.storeProblems()}
	if e := r.c.Directory.Engine(); e != nil {
		f := e.Figures()
		all.Engine = &pushdapi.Engine{Address: f.Address, Peers: f.Peers, Connections: f.Conns, PendingBytes: f.Pending, SlowConsumers: f.Slow,
			StoreBytes: f.StoreBytes, StoreMax: f.StoreMax, StoreDamaged: f.Damaged}
	}
	if all.Inbox == nil {
		return all
	}
	if b := r.now.Load(); b != nil {
		all.Inbox.State, all.Inbox.Write = r.replicaState(b.Log.State()), pushdapi.QuantilesOf(b.Writer.WriteTimes())
	}
	return all
}

// replicaState names the replicas, and omits one that was removed and has no successor. JetStream keeps it as a member.
func (r *Manager) replicaState(state *pushdapi.StoreState) *pushdapi.StoreState {
	record := r.c.Record.Store(r.c.Shard)
	state = streams.WithNames(state, func() []string { return append(r.c.Fleet.Known(), record.Names()...) })
	if state != nil && record.Sealed > 0 {
		state.Replicas = slices.DeleteFunc(state.Replicas, func(replica pushdapi.ReplicaState) bool { return !slices.Contains(record.Names(), replica.Node) })
	}
	return state
}

// Disk describes the replica's disk. It is nil on a node without a replica.
func (r *Manager) Disk() *pushdapi.StoreDisk {
	if replica := r.c.Directory.Replica(); replica != nil {
		if d, ok := replica.Disk(); ok {
			return &pushdapi.StoreDisk{FreeBytes: d.Free, TotalBytes: d.Total, Failed: d.Failed, SyncSeconds: d.Sync.Seconds()}
		}
	}
	return nil
}

// slowRead reads a value that may block for long, with at most one read under way, and falls back
// to the previous value. One goroutine at a time may use it.
type slowRead[T any] struct {
	pending   chan T // nil while no read is under way
	begun     time.Time
	last      T
	lastBegun time.Time
}

// start begins a read unless one is under way. The returned function waits for that read until ctx
// is done, and not at all for an earlier one. age is 0 if the value is from this call.
func (r *slowRead[T]) start(read func() T) (result func(ctx context.Context) (value T, age time.Duration)) {
	select {
	case v := <-r.pending:
		r.finish(v)
	default:
	}
	mine := r.pending == nil
	if mine {
		pending := make(chan T, 1)
		r.pending, r.begun = pending, time.Now()
		go func() { pending <- read() }() // ends with read
	}
	if r.lastBegun.IsZero() {
		r.lastBegun = r.begun
	}
	return func(ctx context.Context) (T, time.Duration) {
		if mine && len(r.pending) == 0 {
			select {
			case v := <-r.pending:
				r.pending <- v
			case <-ctx.Done():
			}
		}
		if mine && len(r.pending) > 0 {
			r.finish(<-r.pending)
			return r.last, 0
		}
		return r.last, time.Since(r.lastBegun)
	}
}

func (r *slowRead[T]) finish(v T) { r.pending, r.last, r.lastBegun = nil, v, r.begun }
