package node

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/address"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/cluster/follow"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// engineUser begins to use an engine, and returns what ends that. It is called again
// with another engine when the node has had to reopen it.
type engineUser func(*engine.Engine) (end func(context.Context))

// engineRoom is the engine while there is a use for it: another node, or stored
// messages to keep. A node that is alone has none.
type engineRoom struct {
	peers *follow.Peers // nil without keepers
	store *engine.Store // to open inside; nil without
	users []engineUser
	leave context.CancelFunc
	left  chan struct{}

	open    atomic.Pointer[engine.Engine]    // nil while there is none
	problem atomic.Pointer[pushdapi.Problem] // why the node is no working member of its fleet; or nil
	refusal atomic.Pointer[error]            // why the external NATS cannot be the store; or nil

	figures slowRead[storeFigures] // belongs to the goroutine that takes a sample

	// of the goroutine that runEngine is
	held     *address.Reservation // of store.Copies, until the store opens
	host     string               // that is advertised
	with     wanted               // what open was opened with
	linkedAt time.Time            // see isolation
	ends     []func(context.Context)
}

// wanted is what an engine has to have; with something else it is opened anew.
type wanted struct {
	linked bool // it has the fleet's secret
	store  bool
}

// copiesLater stands for an address that is still to be chosen.
const copiesLater = "later"

// Times of the engine.
const (
	engineRetry   = 5 * time.Second // after it could not open
	engineCheck   = time.Second     // between checks of the node's membership
	secretMax     = 5 * time.Second // that a node with an inbox waits for the keepers
	engineGoodbye = 5 * time.Second // of connections, and of streams to disk
)

// portRaces is how often a node chooses its ports again because another node of the machine was faster.
const portRaces = 20

// Engine is what leads to other nodes and to stored messages; nil while the node has
// no use for one.
func (n *Node) Engine() *engine.Engine { return n.engine.open.Load() }

func (n *Node) buildEngine() error {
	f, me := &n.cfg.Fleet, keeperapi.Peer{ID: n.cfg.NodeName, Epoch: n.epoch, Inbox: n.cfg.Fleet.Inbox, SecretStep: 1}
	if f.Inbox > 0 && f.NATS == "" {
		s := &engine.Store{Dir: filepath.Join(n.cfg.StateDir, "inbox"), Sync: n.cfg.InboxSync(), Blanks: inbox.Blanks(), Resumed: n.heir != nil}
		if f.Inbox > 1 {
			s.Copies, s.Brought = copiesLater, func() { n.keeper.follower.Brought() }
		}
		if err := s.Check(); err != nil {
			return err
		}
		n.engine.store, me.Brings = s, s.Brings()
		if f.Inbox == 1 {
			var err error
			if me.StoreCreated, err = s.Created(); err != nil {
				return err
			}
		}
	} else if f.Inbox > 0 {
		n.log.Warn("--inbox-sync has no effect on an external NATS: a power failure loses acknowledged messages unless that server has sync_interval: always")
	}
	if !n.cfg.StandsAlone() {
		n.engine.peers = follow.NewPeers(filepath.Join(n.cfg.StateDir, "fleet.json"), me, n.log)
	}
	return nil
}

// startEngine has the engine open when it is needed. Only one process can have it.
func (n *Node) startEngine() {
	if n.engine.peers == nil && n.cfg.Fleet.Inbox == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.engine.leave, n.engine.left = cancel, make(chan struct{})
	go func() { // ended by endEngine
		defer close(n.engine.left)
		n.runEngine(ctx)
	}()
}

// endEngine returns when nothing of the engine is open any more.
func (n *Node) endEngine() {
	if n.engine.leave != nil {
		n.engine.leave()
		<-n.engine.left
	}
}

// runEngine keeps the engine as what is known of others wants it, until ctx is done.
func (n *Node) runEngine(ctx context.Context) {
	r := &n.engine
	defer n.closeEngine()
	n.awaitVerdict(ctx)
	check := time.NewTicker(engineCheck)
	defer check.Stop()
	begin, failed := time.Now(), error(nil)
	r.linkedAt = begin
	for retryAt := begin; ctx.Err() == nil; {
		others, changed := &keeperapi.Peers{}, (<-chan struct{})(nil)
		if r.peers != nil {
			others, changed = r.peers.Others()
			n.fleet.SetApart(len(others.List) > 0)
		}
		problem := n.exclusion(others.List)
		if problem != nil {
			n.closeEngine()
		} else if failed == nil || time.Now().After(retryAt) {
			for range portRaces {
				if failed = n.adjustEngine(others, time.Since(begin) >= secretMax); !errors.Is(failed, engine.ErrPortTaken) {
					break
				}
			}
			retryAt = time.Now().Add(engineRetry)
		}
		if problem == nil && failed != nil {
			problem = notReady(pushdapi.ProblemCannotJoin, "cannot start NATS for fleet links and stored messages: %s; check --fleet and the state directory", failed)
			problem.NotReady = len(others.List) > 0
		}
		n.applySecrets(others)
		second := n.secondStore(others.List)
		if e := r.open.Load(); e != nil {
			e.SetFleet(cmp.Or(others.Origin, others.Secret))
			e.HoldStore(second != nil || slices.ContainsFunc(others.List, func(p keeperapi.Peer) bool { return p.Brings }))
			e.SetPeers(n.reachable(others.List))
		}
		problem = cmp.Or(problem, second, n.isolation(others.List))
		if old := r.problem.Swap(problem); problem != nil && (old == nil || old.Code != problem.Code) {
			n.log.Error(problem.Message, "problem", problem.Code)
		}
		select {
		case <-ctx.Done():
		case <-changed:
			retryAt = begin
		case <-check.C:
		}
	}
}

// adjustEngine opens the engine when there is a use for it. waited says that keepers
// are silent; then an inbox does without other nodes.
func (n *Node) adjustEngine(others *keeperapi.Peers, waited bool) error {
	r, f := &n.engine, &n.cfg.Fleet
	linked := others.Secret != "" && f.NATS == ""
	if r.open.Load() != nil && r.with == (wanted{linked, r.store != nil}) && !address.IsLoopback(r.host) {
		return nil
	}
	if linked {
		if err := n.placeEngine(others.List); err != nil {
			return err
		}
	}
	want := wanted{linked, r.store != nil && (f.Inbox == 1 || n.keepWith(others.List) >= f.Inbox)}
	if r.open.Load() != nil {
		if r.with == want || !want.store && r.with.linked == want.linked { // one that keeps messages is away
			return nil
		}
		n.closeEngine()
	}
	use := f.Inbox > 0 || len(others.List) > 0
	if known := others.Secret != "" || r.peers == nil || waited; !use || !known {
		return nil
	}
	return n.openEngine(want, others)
}

// applySecrets passes a rotation of the fleet's secret to the engine, and confirms it to the keepers.
func (n *Node) applySecrets(others *keeperapi.Peers) {
	if others.Secret == "" {
		return
	}
	if e := n.Engine(); e != nil {
		if err := e.SetSecrets(others.Secret, others.Accepted); err != nil {
			n.log.Error("cannot apply the fleet's new secret: restart this node", "err", err)
			return
		}
	}
	n.keeper.follower.Announce(func(me *keeperapi.Peer) { me.SecretStep = others.SecretStep + 1 })
}

func (n *Node) linkEndpoint() address.Endpoint {
	return address.Links(n.cfg.Fleet.Listen, n.cfg.Fleet.Advertise, n.cfg.SharePort)
}

// placeEngine chooses the host to advertise, and the address of the replica. An engine on loopback is
// closed when a node on another machine appears.
func (n *Node) placeEngine(others []keeperapi.Peer) error {
	r := &n.engine
	host, err := n.linkEndpoint().Host(n.cfg.Keeper.Addresses, others)
	if err != nil {
		return err
	}
	if address.IsLoopback(r.host) && !address.IsLoopback(host) {
		n.closeEngine()
		n.releaseCopies()
	}
	r.host = host
	n.dropSurplusReplica(others)
	return n.placeCopies(others)
}

func (n *Node) openEngine(want wanted, others *keeperapi.Peers) error {
	r, f := &n.engine, &n.cfg.Fleet
	cfg := engine.Config{Node: n.cfg.NodeName, URL: f.NATS, Peers: others.List, Log: n.log,
		Login: engine.Login{Credentials: f.NATSCredentials, CA: f.NATSCA, Cert: f.NATSCert, Key: f.NATSKey}}
	advertised := ""
	if f.NATS != "" {
		advertised = keeperapi.PeerElsewhere
	} else if want.linked {
		last, _ := r.peers.Last()
		port, err := n.linkEndpoint().Reserve(r.host, last, n.heir != nil, n.log)
		if err != nil {
			return err
		}
		port.Close()
		cfg.Secret, cfg.Accepted, cfg.Listen, advertised = []byte(others.Secret), others.Accepted, port.Listen, port.Advertised
	}
	if f.NATS != "" && f.Inbox > 0 {
		cfg.Store = &engine.Store{}
		if f.Inbox > 1 {
			cfg.Store.Copies = copiesLater
		}
	}
	if want.store {
		cfg.Store = r.store
		if r.held != nil {
			r.held.Close()
		}
	}
	e, err := engine.Open(cfg)
	if err != nil {
		if want.store && errors.Is(err, engine.ErrPortTaken) { // possibly the replica's port, after it was released
			n.releaseCopies()
		}
		return err
	}
	if r.peers != nil {
		e.SetFleet(cmp.Or(others.Origin, others.Secret))
	}
	r.with = want
	r.open.Store(e)
	for _, use := range r.users {
		r.ends = append(r.ends, use(e))
	}
	if r.peers == nil {
		return nil
	}
	n.log.Info("other nodes reach this one", "at", advertised)
	n.moveTo(advertised)
	return nil
}

func (n *Node) moveTo(at string) {
	copies := ""
	if n.cfg.Fleet.Inbox > 1 && n.engine.store != nil {
		copies = n.engine.store.Copies
	}
	n.keeper.follower.MoveTo(at, copies)
}

// placeCopies chooses where those reach this node that keep the same messages, and
// tells them: the three can only begin when each knows the others.
func (n *Node) placeCopies(others []keeperapi.Peer) error {
	r, f := &n.engine, &n.cfg.Fleet
	if r.store == nil || r.store.Copies != copiesLater {
		return nil
	}
	replica := address.Replica(f.Replica, f.ReplicaAdvertise, n.linkEndpoint())
	host, err := replica.Host(n.cfg.Keeper.Addresses, others)
	if err != nil {
		return err
	}
	_, last := r.peers.Last()
	if r.held, err = replica.Reserve(host, last, n.heir != nil, n.log); err != nil {
		return err
	}
	r.store.Copies, r.store.CopiesListen = r.held.Advertised, r.held.Listen
	n.moveTo("")
	return nil
}

// releaseCopies makes placeCopies choose again.
func (n *Node) releaseCopies() {
	if r := &n.engine; r.store != nil && r.held != nil {
		r.held.Close()
		r.store.Copies = copiesLater
	}
}

// keepWith is how many nodes are known that keep stored messages, with this one.
func (n *Node) keepWith(others []keeperapi.Peer) int {
	with := 1
	for _, p := range others {
		if p.Copies != "" {
			with++
		}
	}
	return with
}

func (n *Node) closeEngine() {
	r := &n.engine
	e := r.open.Swap(nil)
	if e == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), engineGoodbye)
	defer cancel()
	for _, end := range slices.Backward(r.ends) {
		end(ctx)
	}
	if err := e.Close(ctx); err != nil {
		n.log.Error("the embedded NATS server did not shut down cleanly", "err", err)
	}
	r.ends = nil
}

// reachable are the nodes that use the same kind of engine, and have it open.
func (n *Node) reachable(list []keeperapi.Peer) []keeperapi.Peer {
	elsewhere := n.cfg.Fleet.NATS != ""
	list = slices.DeleteFunc(slices.Clone(list), func(p keeperapi.Peer) bool {
		return p.Address == "" || (p.Address == keeperapi.PeerElsewhere) != elsewhere
	})
	for i := range list {
		list[i].Linked = false // a change of it is no reason to reconnect
	}
	return list
}
