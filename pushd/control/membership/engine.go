package membership

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pulse"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/address"
	"github.com/pushfleet/pushfleet/pushd/cluster/follow"
	"github.com/pushfleet/pushfleet/pushd/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// wanted are the settings of an engine whose change requires reopening it.
type wanted struct {
	linked bool // it has the fleet's secret
	store  bool
}

// copiesLater stands for an address that is still to be chosen.
const copiesLater = "later"

// Times of the engine.
const (
	engineRetry  = 5 * time.Second // after it could not open
	engineCheck  = time.Second     // between checks of the node's membership
	secretMax    = 5 * time.Second // that a node with an inbox waits for the keepers
	closeTimeout = 5 * time.Second // of connections, and of streams to disk
)

// portRaces is how often a node chooses its ports again because another node of the machine was faster.
const portRaces = 20

func (m *Member) buildEngine() error {
	f, me := &m.c.Node.Fleet, keeperapi.Peer{ID: m.c.Node.NodeName, Epoch: m.c.Epoch, Inbox: m.c.Node.Fleet.Inbox, SecretStep: 1, Placed: 1}
	me.Settings = m.c.Node.OwnSettings()
	me.Shard, me.Region = f.Shard, m.c.Node.Keeper.LabelMap()["region"]
	if f.Inbox > 0 && f.NATS == "" {
		s := &engine.Store{Format: natsformat.Format{}, Node: m.c.Node.NodeName, Dir: m.storeDir(), Sync: m.c.Node.InboxSync(), Blanks: streams.Blanks(), Resumed: m.c.Successor}
		s.Brought = func() { m.follower.Brought() }
		m.single.Store(f.Inbox > 1 && m.c.Node.Keeper.IdentityDir != "" && s.RunsAlone(m.onlyHost()))
		me.Inbox = m.Replicas()
		if me.Inbox > 1 {
			s.Copies = copiesLater
		}
		if err := cmp.Or(s.Check(), s.Claim(f.Shard)); err != nil {
			return err
		}
		m.store, me.Brings = s, s.Brings()
		if me.Inbox == 1 {
			var err error
			if me.StoreCreated, err = s.Created(); err != nil {
				return err
			}
		}
	} else if f.Inbox > 0 {
		m.c.Log.Warn("--inbox-sync has no effect on an external NATS: a power failure loses acknowledged messages unless that server has sync_interval: always")
	}
	if !m.c.Node.StandsAlone() {
		m.peers = follow.NewPeers(filepath.Join(m.c.Node.StateDir, "fleet.json"), me, m.c.Fleet.View, m.c.Log)
	}
	return nil
}

func (m *Member) storeDir() string { return filepath.Join(m.c.Node.StateDir, "inbox") }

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
		m.runEngine(ctx)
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

// runEngine adjusts the engine to the list of peers until ctx is done.
func (m *Member) runEngine(ctx context.Context) {
	defer m.closeEngine()
	m.awaitVerdict(ctx)
	if m.c.Successor && m.peers != nil && m.store != nil { // the predecessor may have finished a migration since New
		m.follower.Announce(func(me *keeperapi.Peer) { me.Brings = m.store.Brings() })
	}
	begin, failed := time.Now(), error(nil)
	for retryAt := begin; ctx.Err() == nil; {
		others, changed := &keeperapi.Peers{}, (<-chan struct{})(nil)
		if m.peers != nil {
			others, changed = m.peers.Others()
			m.c.Fleet.SetApart(m.Apart(others))
		}
		m.fillVacancy(others.List)
		m.grow(others.List)
		problem := m.exclusion(others.List)
		if problem != nil {
			m.closeEngine()
		} else if failed == nil || time.Now().After(retryAt) {
			for range portRaces {
				if failed = m.adjustEngine(others, time.Since(begin) >= secretMax); !errors.Is(failed, engine.ErrPortTaken) {
					break
				}
			}
			retryAt = time.Now().Add(engineRetry)
		}
		m.endReopening(ctx)
		if problem == nil && failed != nil {
			problem = notReady(pushdapi.ProblemCannotJoin, "cannot start NATS for fleet links and stored messages: %s; check --fleet and the state directory", failed)
			problem.NotReady = len(others.List) > 0
		}
		m.applySecrets(others)
		second := m.secondStore(others.List)
		if e := m.open.Load(); e != nil {
			e.SetFleet(cmp.Or(others.Origin, others.Secret))
			e.HoldStore(second != nil || slices.ContainsFunc(others.List, func(p keeperapi.Peer) bool { return p.Brings }))
			e.SetPeers(m.reachable(others.List))
		}
		problem = cmp.Or(problem, second, m.unjoined(others), m.isolation(others.List), m.growth.problem)
		if old := m.problem.Swap(problem); problem != nil && (old == nil || old.Code != problem.Code) {
			m.c.Log.Error(problem.Message, "problem", problem.Code)
		}
		select {
		case <-ctx.Done():
		case <-changed:
			retryAt = begin
		case <-pulse.After(engineCheck):
		}
	}
}

// adjustEngine opens the engine if the node needs one. waited says that the keepers have not responded in time;
// the store then opens without other nodes.
func (m *Member) adjustEngine(others *keeperapi.Peers, waited bool) error {
	f := &m.c.Node.Fleet
	linked := others.Secret != "" && f.NATS == ""
	if m.open.Load() != nil && m.with == (wanted{linked, m.store != nil}) && !address.IsLoopback(m.host) {
		return nil
	}
	if linked {
		if err := m.placeEngine(others.List); err != nil {
			return err
		}
	}
	want := wanted{linked, m.store != nil && (m.Replicas() == 1 || m.store.CanStartReplica(others.List))}
	if m.open.Load() != nil {
		if m.with == want || !want.store && m.with.linked == want.linked { // one that keeps messages is away
			return nil
		}
		m.closeToReopen()
	}
	use := f.Inbox > 0 || len(others.List) > 0
	if known := others.Secret != "" || m.peers == nil || waited; !use || !known {
		return nil
	}
	return m.openEngine(want, others)
}

// applySecrets passes a rotation of the fleet's secret to the engine, and confirms it to the keepers.
func (m *Member) applySecrets(others *keeperapi.Peers) {
	if others.Secret == "" {
		return
	}
	key := ""
	if e := m.Engine(); e != nil {
		if err := e.SetSecrets(others.Secret, others.Accepted, others.List); err != nil {
			m.c.Log.Error("cannot apply the fleet's new secret: restart this node", "err", err)
			return
		}
		if others.SecretStep > 0 { // until then it would only lengthen the list that every node gets
			key = e.Key()
		}
	}
	m.follower.Announce(func(me *keeperapi.Peer) { me.SecretStep, me.Key = others.SecretStep+1, key })
}

func (m *Member) linkEndpoint() address.Endpoint {
	return address.Links(m.c.Node.Fleet.Listen, m.c.Node.Fleet.Advertise, m.c.Node.SharePort)
}

// placeEngine chooses the host to advertise, and the address of the replica. An engine on loopback is
// closed when a node on another machine appears.
func (m *Member) placeEngine(others []keeperapi.Peer) error {
	host, err := m.linkEndpoint().Host(m.c.Node.Keeper.Addresses, others)
	if err != nil {
		return err
	}
	if address.IsLoopback(m.host) && !address.IsLoopback(host) {
		m.closeEngine()
		m.releaseCopies()
	}
	m.host = host
	m.dropSurplusReplica(others)
	return m.placeCopies(others)
}

func (m *Member) openEngine(want wanted, others *keeperapi.Peers) error {
	f := &m.c.Node.Fleet
	cfg := engine.Config{Node: m.c.Node.NodeName, URL: f.NATS, Shard: f.Shard, Peers: others.List, Log: m.c.Log, IgnoreWarning: natsformat.IsExpectedWarning,
		Login: engine.Login{Credentials: f.NATSCredentials, CA: f.NATSCA, Cert: f.NATSCert, Key: f.NATSKey}}
	advertised := ""
	if f.NATS != "" {
		advertised = keeperapi.PeerElsewhere
	} else if want.linked {
		last, _ := m.peers.Last()
		port, err := m.linkEndpoint().Reserve(m.host, last, m.c.Successor, m.c.Log)
		if err != nil {
			return err
		}
		port.Close()
		cfg.Secret, cfg.Accepted, cfg.Listen, advertised = []byte(others.Secret), others.Accepted, port.Listen, port.Advertised
	}
	if f.NATS != "" && f.Inbox > 0 {
		cfg.Store = &engine.Store{Format: natsformat.Format{}}
		if f.Inbox > 1 {
			cfg.Store.Copies = copiesLater
		}
	}
	if want.store {
		cfg.Store = m.store
		if m.held != nil {
			m.held.Close()
		}
	}
	e, err := engine.Open(cfg)
	if err != nil {
		if want.store && errors.Is(err, engine.ErrPortTaken) { // possibly the replica's port, after it was released
			m.releaseCopies()
		}
		return err
	}
	if m.peers != nil {
		e.SetFleet(cmp.Or(others.Origin, others.Secret))
	}
	m.with = want
	m.open.Store(e)
	for _, use := range m.users {
		m.ends = append(m.ends, use(e))
	}
	if m.peers == nil {
		return nil
	}
	m.c.Log.Info("listening for other nodes", "at", advertised)
	m.moveTo(advertised)
	return nil
}

func (m *Member) moveTo(at string) {
	copies := ""
	if m.c.Node.Fleet.Inbox > 1 && m.store != nil {
		copies = m.store.Copies
	}
	m.follower.MoveTo(at, copies)
}

// placeCopies chooses the address of this node's replica and announces it, because the three replicas can start
// only when each knows the others.
func (m *Member) placeCopies(others []keeperapi.Peer) error {
	f := &m.c.Node.Fleet
	if m.store == nil || m.store.Copies != copiesLater {
		return nil
	}
	replica := address.Replica(f.Replica, f.ReplicaAdvertise, m.linkEndpoint())
	host, err := replica.Host(m.c.Node.Keeper.Addresses, others)
	if err != nil {
		return err
	}
	_, last := m.peers.Last()
	if m.held, err = replica.Reserve(host, last, m.c.Successor, m.c.Log); err != nil {
		return err
	}
	m.store.Copies, m.store.CopiesListen = m.held.Advertised, m.held.Listen
	m.moveTo("")
	return nil
}

// releaseCopies makes placeCopies choose again.
func (m *Member) releaseCopies() {
	if m.store != nil && m.held != nil {
		m.held.Close()
		m.store.Copies = copiesLater
	}
}

// keepWith counts the known nodes with a replica, including this node.
func (m *Member) keepWith(others []keeperapi.Peer) int {
	with := 1
	for _, p := range others {
		if p.Copies != "" {
			with++
		}
	}
	return with
}

// closeToReopen closes the engine, but keeps the links. They send their unacknowledged frames again through the
// next engine, so messages are only delayed.
func (m *Member) closeToReopen() {
	m.reopening = m.c.Fleet != nil
	m.closeEngine()
}

// endReopening closes the links if no engine has opened after closeToReopen.
func (m *Member) endReopening(ctx context.Context) {
	if !m.reopening {
		return
	}
	m.reopening = false
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	m.StopExpecting(ctx)
}

func (m *Member) closeEngine() {
	e := m.open.Swap(nil)
	if e == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	for _, end := range slices.Backward(m.ends) {
		end(ctx)
	}
	if err := e.Close(ctx); err != nil {
		m.c.Log.Error("the embedded NATS server did not shut down cleanly", "err", err)
	}
	m.ends = nil
}

// reachable returns the peers that have the same kind of engine open.
func (m *Member) reachable(list []keeperapi.Peer) []keeperapi.Peer {
	list = slices.DeleteFunc(slices.Clone(list), func(p keeperapi.Peer) bool { return !m.canReach(p) })
	for i := range list {
		list[i].Linked, list[i].Key = false, "" // a change of these is no reason to reconnect
	}
	return list
}

func (m *Member) canReach(p keeperapi.Peer) bool {
	return p.Address != "" && (p.Address == keeperapi.PeerElsewhere) == (m.c.Node.Fleet.NATS != "")
}
