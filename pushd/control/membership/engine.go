package membership

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/pushd/cluster/address"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/natsformat"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

// supervisor opens, closes and replaces the node's engine and its store.
type supervisor struct {
	c        Config
	system   system
	follower session                // nil without keepers
	peers    peerList               // nil on a node that stands alone
	reaches  func(node string) bool // Member.Reaches
	dir      *directory
	messages Messages
	users    []User
	woken    chan struct{} // see wake

	open     atomic.Pointer[engine.Engine]   // nil while there is none
	progress atomic.Pointer[engine.Progress] // while a large store opens
	replicas atomic.Int32                    // role.Copies

	// These belong to the goroutine of Member.run.
	replica     replica // of the open engine
	role        storeplan.Role
	life        lifeCycle
	held        *address.Reservation // the replica's address, or nil; it listens until the replica opens
	host        string               // that is advertised
	advertised  string               // the engine's address
	with        wanted               // the settings of the open engine
	reopening   bool                 // see closeToReopen
	damageCount uint64               // of the last closed engine
	ends        []func(context.Context)
}

// wanted are the settings of an engine whose change requires reopening it.
type wanted struct {
	linked bool // it has the fleet's secret
	copies int  // see Replicas
}

// someAddress makes an engine.Store a replica where its address does not matter.
const someAddress = "replica"

// Times of the engine.
const (
	engineRetry  = 5 * time.Second // after it could not open
	engineCheck  = time.Second     // between checks of the node's membership
	secretMax    = 5 * time.Second // that a node with an inbox waits for the keepers
	closeTimeout = 5 * time.Second // for the connections, and again for writing the streams to disk
)

// portRaces is how often a node chooses its ports again because another node of the machine was faster.
const portRaces = 20

// describeFromDisk gives the node the role that it last had. owns says that no other process uses the directory.
func (s *supervisor) describeFromDisk(owns bool) (err error) {
	if owns {
		err = s.dir.load()
	}
	others, _ := s.peers.Others()
	o := s.dir.offer()
	facts := &storelife.Facts{Node: s.c.Node.NodeName, Shard: s.c.Node.Fleet.Shard, Peers: others, Offer: o} // not Current, so no role creates a store
	if role := storelife.RoleOf(facts); storelife.IsReady(role) {
		s.setRole(role)
	}
	s.peers.Describe(func(me *keeperapi.Peer) { s.describe(me, o) })
	return err
}

// wake makes Member.run check the node again.
func (s *supervisor) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

// isLinked reports whether the engine is to listen for other nodes.
func (s *supervisor) isLinked(others *keeperapi.Peers) bool {
	return others.Secret != "" && s.c.Node.Fleet.NATS == ""
}

// place chooses the node's addresses for its role, and closes an engine whose links no longer fit.
func (s *supervisor) place(others *keeperapi.Peers) error {
	linked := s.isLinked(others)
	if s.open.Load() != nil && s.with.linked != linked {
		s.closeToReopen()
	}
	if !linked || s.open.Load() != nil && !address.IsLoopback(s.host) && s.wantsReplicaAddress() == (s.held != nil) {
		return nil
	}
	return s.placeEngine(others.List)
}

// openAs replaces the engine by one that serves a number of copies. It tries again while other nodes of the machine
// take its ports.
func (s *supervisor) openAs(ctx context.Context, copies int, others *keeperapi.Peers) (err error) {
	if s.open.Load() != nil {
		s.closeToReopen()
	}
	for range portRaces {
		err = s.place(others)
		if err == nil {
			err = s.openEngine(ctx, wanted{s.isLinked(others), copies}, others)
		}
		if !errors.Is(err, engine.ErrPortTaken) {
			break
		}
	}
	return err
}

// applySecrets passes a rotation of the fleet's secret to the engine, and confirms it to the keepers.
func (s *supervisor) applySecrets(others *keeperapi.Peers) {
	if others.Secret == "" {
		return
	}
	key := ""
	if e := s.open.Load(); e != nil {
		if err := e.SetSecrets(others.Secret, others.Accepted, others.List); err != nil {
			s.c.Log.Error("cannot apply the fleet's new secret: restart this node", "err", err)
			return
		}
		if others.SecretStep > 0 { // until then it would only lengthen the list that every node gets
			key = e.Key()
		}
	}
	s.follower.Announce(func(me *keeperapi.Peer) { me.SecretStep, me.Key = others.SecretStep+1, key })
}

func (s *supervisor) linkEndpoint() address.Endpoint {
	return address.Links(s.c.Node.Fleet.Listen, s.c.Node.Fleet.Advertise, s.c.Node.SharePort)
}

// placeEngine chooses the host to advertise, and the address of the replica. An engine on loopback is
// closed when a node on another machine appears.
func (s *supervisor) placeEngine(others []keeperapi.Peer) error {
	host, err := s.linkEndpoint().Host(s.c.Node.Keeper.Addresses, others)
	if err != nil {
		return err
	}
	if address.IsLoopback(s.host) && !address.IsLoopback(host) {
		s.closeEngine()
		s.releaseCopies()
		s.advertised = ""
	}
	s.host = host
	return s.placeCopies(others)
}

func (s *supervisor) openEngine(ctx context.Context, want wanted, others *keeperapi.Peers) error {
	f := &s.c.Node.Fleet
	if s.with.copies > 1 && want.copies <= 1 && want.linked { // the closed replica has given up its port
		s.releaseCopies()
		if err := s.placeCopies(others.List); err != nil {
			return err
		}
	}
	cfg := engine.Config{Node: s.c.Node.NodeName, URL: f.NATS, Shard: f.Shard, Peers: s.holders(others), Log: s.c.Log, IgnoreWarning: natsformat.IsExpectedWarning,
		DamageCount: s.damageCount,
		Login:       engine.Login{Credentials: f.NATSCredentials, CA: f.NATSCA, Cert: f.NATSCert, Key: f.NATSKey}}
	advertised := ""
	if f.NATS != "" {
		advertised = keeperapi.PeerElsewhere
	} else if want.linked {
		last, _ := s.peers.Last()
		port, err := s.system.reserve(s.linkEndpoint(), s.host, last, s.c.Successor, s.c.Log)
		if err != nil {
			return err
		}
		port.Close()
		cfg.Secret, cfg.Accepted, cfg.Listen, advertised = []byte(others.Secret), others.Accepted, port.Listen, port.Advertised
	}
	if f.NATS != "" && f.Inbox > 0 {
		cfg.Store = &engine.Store{Format: natsformat.Format{}}
		if f.Inbox > 1 {
			cfg.Store.Copies = someAddress
		}
	}
	switch {
	case want.copies == 1:
		cfg.Store = new(s.dir.store)
	case want.copies > 1:
		cfg.Store = s.replicaStore()
		s.held.Close()
	}
	if want.copies > 1 && s.dir.files.Contents().Single { // the label must outlast the single store
		if err := s.dir.beginGrowth(); err != nil {
			return err
		}
	}
	if want.copies > 0 {
		cfg.Store.Recovered = s.life.recovered
	}
	if want.copies > 0 && s.life.slow { // there was no recovery
		cfg.Store.Progress = &engine.Progress{}
		s.progress.Store(cfg.Store.Progress)
		defer s.progress.Store(nil)
	}
	if want.copies > 0 && s.peers != nil {
		cfg.Store.Opening = func() { s.dir.noteOpened(want.copies, others.Current) }
	}
	e, opened, err := s.system.open(ctx, cfg)
	if err != nil {
		if want.copies > 1 && errors.Is(err, engine.ErrPortTaken) { // possibly the replica's port, after it was released
			s.releaseCopies()
		}
		return err
	}
	if s.peers != nil {
		e.SetFleet(cmp.Or(others.Origin, others.Secret))
	}
	s.with = want
	s.replica = opened
	s.open.Store(e)
	for _, use := range s.users {
		s.ends = append(s.ends, use(e))
	}
	if s.peers == nil {
		return nil
	}
	s.c.Log.Info("listening for other nodes", "at", advertised)
	s.moveTo(advertised)
	return nil
}

// replicaStore returns the store as one of three replicas, at the address that placeCopies has chosen.
func (s *supervisor) replicaStore() *engine.Store {
	store := s.dir.store
	store.Copies, store.CopiesListen = s.held.Advertised, s.held.Listen
	return &store
}

func (s *supervisor) moveTo(at string) {
	copies := ""
	if s.wantsReplicaAddress() && s.held != nil {
		copies = s.held.Advertised
	}
	s.advertised = at
	s.follower.MoveTo(at, copies)
}

// placeCopies chooses the address of this node's replica and announces it, because the three replicas can start
// only when each knows the others.
func (s *supervisor) placeCopies(others []keeperapi.Peer) error {
	f := &s.c.Node.Fleet
	if !s.wantsReplicaAddress() {
		s.releaseCopies()
	}
	if !s.wantsReplicaAddress() || s.held != nil {
		return nil
	}
	replica := address.Replica(f.Replica, f.ReplicaAdvertise, s.linkEndpoint())
	host, err := replica.Host(s.c.Node.Keeper.Addresses, others)
	if err != nil {
		return err
	}
	_, last := s.peers.Last()
	if s.held, err = s.system.reserve(replica, host, last, s.c.Successor, s.c.Log); err != nil {
		return err
	}
	s.moveTo(s.advertised)
	return nil
}

// releaseCopies makes placeCopies choose again.
func (s *supervisor) releaseCopies() {
	if s.held != nil {
		s.held.Close()
		s.held = nil
	}
}

// closeToReopen closes the engine, but keeps the links. They send their unacknowledged frames again through the
// next engine, so messages are only delayed.
func (s *supervisor) closeToReopen() {
	s.reopening = s.c.Fleet != nil
	s.closeEngine()
}

func (s *supervisor) closeEngine() {
	e := s.open.Swap(nil)
	if e == nil {
		return
	}
	s.endUsers()
	s.noteStored()
	delete(s.life.delays, storelife.Count) // the last messages are counted at once
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := s.replica.Close(ctx); err != nil {
		s.c.Log.Error("the embedded NATS server did not shut down cleanly", "err", err)
	}
	s.damageCount = s.replica.DamageCount()
	s.replica = nil
}

// endUsers has a deadline of its own, because a link to a node that has just gone can use all of it.
func (s *supervisor) endUsers() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	for _, end := range slices.Backward(s.ends) {
		end(ctx)
	}
	s.ends = nil
}
