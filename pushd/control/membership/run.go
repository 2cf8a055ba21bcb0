package membership

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/cluster/follow"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

// load checks the store's directory, and reads the last known peers.
func (m *Member) load() error {
	f, me := &m.c.Node.Fleet, keeperapi.Peer{ID: m.c.Node.NodeName, Epoch: m.c.Epoch, SecretStep: 1, Placed: 1}
	me.Gateway = keeperapi.LabelledGateway(m.c.Node.Keeper.LabelMap())
	me.Settings = m.c.Node.OwnSettings()
	me.Shard, me.Region = f.Shard, m.c.Node.Keeper.LabelMap()["region"]
	if m.supervisor.dir.inUse() {
		s := m.supervisor.dir.store
		if f.Inbox > 1 {
			s.Copies = someAddress
		}
		if err := cmp.Or(s.Check(), s.Claim(f.Shard)); err != nil {
			return err
		}
	} else if f.Inbox > 0 {
		m.c.Log.Warn("--inbox-sync has no effect on an external NATS: a power failure loses acknowledged messages unless that server has sync_interval: always")
	}
	if m.c.Node.StandsAlone() {
		m.supervisor.setRole(storelife.RoleOf(&storelife.Facts{Offer: m.supervisor.dir.offer()}))
		return nil
	}
	m.peers = follow.NewPeers(filepath.Join(m.c.Node.StateDir, "fleet.json"), me, m.c.Fleet.View, m.c.Log)
	m.supervisor.peers = m.peers
	return m.supervisor.describeFromDisk(!m.c.Successor)
}

// Inherit reads the files again, which the previous process has changed until it closed them. Call it before the
// session with the keepers begins.
func (m *Member) Inherit() {
	if m.peers == nil {
		return
	}
	m.peers.Read()
	if err := m.supervisor.describeFromDisk(true); err != nil {
		m.c.Log.Error("cannot read the label of the store's directory: check the disk", "err", err)
	}
}

// Start opens the engine whenever the node needs one, until Close. Only one process may have it open.
func (m *Member) Start() {
	if m.peers == nil && m.c.Node.Fleet.Inbox == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	m.leave, m.left = cancel, make(chan struct{})
	go func() { // ended by Close
		defer close(m.left)
		var dialing sync.WaitGroup
		dialing.Go(func() { m.dialSilentNodes(ctx) })
		m.run(ctx)
		dialing.Wait()
	}()
}

// Close returns when the engine and all its users have ended.
func (m *Member) Close() {
	if m.leave != nil {
		m.leave()
		<-m.left
	}
}

// run calls check after each change and once a second, until ctx is done.
func (m *Member) run(ctx context.Context) {
	defer m.supervisor.endLifeCycle()
	m.awaitVerdict(ctx)
	m.supervisor.beginLifeCycle()
	for ctx.Err() == nil {
		others, changed := &keeperapi.Peers{}, (<-chan struct{})(nil)
		if m.peers != nil {
			others, changed = m.peers.Others()
			m.c.Fleet.SetApart(m.Apart(others))
		}
		m.check(ctx, others)
		select {
		case <-ctx.Done():
		case <-changed:
			m.supervisor.life.retryNow()
		case <-m.supervisor.woken:
		case <-pulse.After(engineCheck):
		}
	}
}

// check adjusts the engine and the store to a list of peers, and updates the node's problem.
func (m *Member) check(ctx context.Context, others *keeperapi.Peers) {
	problem := m.exclusion(others.List)
	facts, failed := m.supervisor.runLifeCycle(ctx, others, problem != nil)
	if ctx.Err() != nil {
		return
	}
	m.endReopening(ctx)
	if problem == nil && failed != nil {
		problem = notReady(pushdapi.ProblemCannotJoin, "cannot start NATS for fleet links and stored messages: %s; check --fleet and the state directory", failed)
		problem.NotReady = len(others.List) > 0 && m.Engine() == nil
	}
	m.supervisor.applySecrets(others)
	if e := m.supervisor.open.Load(); e != nil {
		e.SetFleet(cmp.Or(others.Origin, others.Secret))
		holders := m.supervisor.holders(others)
		e.HoldStore(m.supervisor.with.copies > 0 && !m.supervisor.isHolder(others) || slices.ContainsFunc(holders, func(p keeperapi.Peer) bool { return p.Brings }))
		e.SetPeers(m.reachable(holders))
	}
	problem = cmp.Or(problem, m.unjoined(others), m.isolation(others), m.supervisor.storeProblem(facts))
	if old := m.problem.Swap(problem); problem != nil && (old == nil || old.Code != problem.Code) {
		m.c.Log.Error(problem.Message, "problem", problem.Code)
	}
}

// endReopening closes the links if no engine has opened after closeToReopen.
func (m *Member) endReopening(ctx context.Context) {
	if !m.supervisor.reopening {
		return
	}
	m.supervisor.reopening = false
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	m.StopExpecting(ctx)
}
