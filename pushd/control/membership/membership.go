// Package membership keeps a node in its fleet. It opens the NATS engine when the node has a peer or a store,
// reopens it when its settings change, links the node to its peers, and reports why the node cannot be a member.
package membership

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/follow"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config has the dependencies of a Member.
type Config struct {
	Node      *config.Config
	Epoch     string       // of this start of the node
	Successor bool         // this process takes over from another
	Fleet     *fleet.Fleet // nil on a node that stands alone
	// Leaving reports whether the node is stopping or has been handed over, and which of the two.
	Leaving func() (leaving, upgraded bool)
	Log     *slog.Logger
}

// Member is a node's membership. Call SetFollower and Use before Start; after that all methods may be called from
// any goroutine.
type Member struct {
	c          Config
	follower   session  // nil without keepers
	peers      peerList // nil on a node that stands alone
	supervisor *supervisor
	joining    sync.Mutex                       // orders StopExpecting and join
	problem    atomic.Pointer[pushdapi.Problem] // see Problem
	leave      context.CancelFunc
	left       chan struct{}
}

// A User starts to use an engine, and returns the function that ends the use. It is called for each engine that
// the Member opens.
type User func(*engine.Engine) (end func(context.Context))

// New checks the store's directory and reads the last known peers. It opens nothing.
func New(c Config) (*Member, error) {
	m := newMember(c)
	if err := m.load(); err != nil {
		return nil, err
	}
	if c.Fleet != nil {
		m.Use(m.supervisor.reportProgress)
		m.Use(m.join)
	}
	return m, nil
}

func newMember(c Config) *Member {
	s := &supervisor{c: c, system: realSystem(), woken: make(chan struct{}, 1)}
	s.life = lifeCycle{delays: map[storelife.Action]delay{}, result: make(chan error, 1), accepted: map[string]bool{}}
	s.dir = &directory{node: c.Node, log: c.Log, readFile: os.ReadFile, writeFile: writeOrRemove, canCopy: engine.CanCopy, removeAll: os.RemoveAll,
		store: engine.Store{Format: natsformat.Format{}, Node: c.Node.NodeName,
			Dir: filepath.Join(c.Node.StateDir, "inbox"), Sync: c.Node.Fleet.Sync, SharedSyncs: streams.SharedSyncs(), Blanks: streams.Blanks(),
			Portable: provision.WithServerLimit, Resumed: c.Successor, Brought: s.wake}}
	if !c.Successor {
		s.dir.started = time.Now()
	}
	s.dir.files = &s.dir.store
	m := &Member{c: c, supervisor: s}
	s.reaches = m.Reaches
	return m
}

// SetFollower sets the session with the keepers, which needs Peers and so cannot be part of Config.
func (m *Member) SetFollower(f *follow.Follower) {
	if f != nil {
		m.follower = f
		m.supervisor.follower = f
	}
}

// Use adds a user of the engine. Users start in the order in which they were added, and end in reverse.
func (m *Member) Use(u User) { m.supervisor.users = append(m.supervisor.users, u) }

// Peers returns the list of the other nodes, or nil on a node that stands alone.
func (m *Member) Peers() *follow.Peers {
	peers, _ := m.peers.(*follow.Peers)
	return peers
}

// Engine returns the open engine, or nil.
func (m *Member) Engine() *engine.Engine { return m.supervisor.open.Load() }

// Replica returns the node's open copy of the store, or nil.
func (m *Member) Replica() *engine.Replica {
	if e := m.Engine(); e != nil {
		return e.Replica
	}
	return nil
}

// Problem returns why the node is not a working member of its fleet, or nil.
func (m *Member) Problem() *pushdapi.Problem { return m.problem.Load() }

// Keepers describes the session with the keepers.
func (m *Member) Keepers() pushdapi.Follow {
	if m.follower == nil {
		return pushdapi.Follow{Mode: pushdapi.FollowOff}
	}
	return m.follower.State()
}

// Go adds a user of the engine that runs in its own goroutine. run must return when ctx is done. replica may be nil.
func (m *Member) Go(run func(ctx context.Context, replica *engine.Replica)) {
	m.Use(func(e *engine.Engine) func(context.Context) {
		return startTasks(func(ctx context.Context) { run(ctx, e.Replica) })
	})
}

// startTasks runs each task in a goroutine. end cancels their context, and waits for them.
func startTasks(tasks ...func(context.Context)) (end func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func(context.Context) {
		cancel()
		running.Wait()
	}
}

// DeriveKey is engine.Transport.DeriveKey. It returns nil while no engine is open.
func (m *Member) DeriveKey(purpose string) []byte {
	e := m.Engine()
	if e == nil {
		return nil
	}
	return e.DeriveKey(purpose)
}
