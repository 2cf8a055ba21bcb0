package nodes

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// writesEvery is how often the leader commits the progress of the stores while their nodes stay connected.
const writesEvery = 10 * time.Second

// storeNameMax is the length of the longest node name plus that of the longest shard name.
const storeNameMax = 128 + 32

// stores is what the nodes have told this leader about their stores. The lock of Peers guards it.
type stores struct {
	offers map[string]keeperapi.StoreOffer // by node
	writes map[string]uint64               // the highest of each directory

	// These are not committed yet.
	brought *keeperapi.Stores // the latest record of the nodes, for keepers that have lost theirs
	claims  map[string]string // see storeplan.WithClaims

	told      uint64 // the revision that the nodes have
	committed time.Time
}

func newStores() stores {
	return stores{offers: map[string]keeperapi.StoreOffer{}, writes: map[string]uint64{}, claims: map[string]string{}}
}

func (s *stores) offer(node string, o keeperapi.StoreOffer) {
	s.offers[node] = o
	if o.Writes > s.writes[o.Dir] && len(s.writes) < SessionsMax {
		s.writes[o.Dir] = o.Writes
	}
}

// learn takes what a node knows from earlier keepers.
func (s *stores) learn(h *keeperapi.Hello) {
	s.brought = storeplan.Newer(s.brought, h.Record)
	if h.Record != nil && h.Record.Revision > 0 {
		return
	}
	for node, shard := range h.Stores {
		if len(s.claims) < keeperapi.PeersMax && len(node)+len(shard) <= storeNameMax {
			s.claims[node] = shard
		}
	}
}

func newStoreID() string { return rand.Text()[:16] }

// Observe returns the latest record with all that the nodes have told, the fleet, and the claims in that record.
func (p *Peers) Observe(committed *keeperapi.Stores, t *state.Trust, connected func(node string) bool) (*keeperapi.Stores, *storeplan.Fleet, map[string]string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &storeplan.Fleet{Partial: p.partial || !p.looked, Removed: map[string]bool{}, Hosts: len(t.Keepers()), States: t.States(), NewID: newStoreID,
		Locked: !t.Secret.Due && len(t.Secret.Others()) == 0}
	for name := range t.Removed {
		f.Removed[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(p.all)) {
		n := storeplan.Node{Name: name, Shard: p.all[name].Shard, Silent: !connected(name), StoreOffer: p.stores.offers[name]}
		if f.States[name] == keeperapi.HostGateway { // whatever its configuration says
			n.StoreOffer = keeperapi.StoreOffer{}
		}
		f.Nodes = append(f.Nodes, n)
	}
	record := storeplan.WithClaims(storeplan.Newer(committed, p.stores.brought), p.stores.claims, f.NewID)
	return storeplan.WithWrites(record, p.stores.writes), f, maps.Clone(p.stores.claims)
}

// NextRecord returns the record that the leader must commit, or nil.
func (p *Peers) NextRecord(committed *keeperapi.Stores, t *state.Trust, connected func(node string) bool, now time.Time) (*keeperapi.Stores, map[string]string) {
	record, f, claims := p.Observe(committed, t, connected)
	next := storeplan.Reconcile(record, f)
	if next == committed {
		p.Recorded(claims, time.Time{})
		return nil, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	progressOnly := committed != nil && next.Revision == committed.Revision
	allConnected := !slices.ContainsFunc(slices.Collect(maps.Keys(next.Nodes())), func(node string) bool { return !connected(node) && p.hasProgressed(committed, node) })
	if progressOnly && allConnected && now.Sub(p.stores.committed) < writesEvery {
		return nil, nil
	}
	return next, claims
}

// hasProgressed reports whether a node's replica has more writes than the record says. It needs the lock.
func (p *Peers) hasProgressed(record *keeperapi.Stores, node string) bool {
	r, _ := record.Of(record.Nodes()[node]).On(node)
	return p.stores.writes[r.Dir] > r.Writes
}

// Recorded notes that the committed record has the claims. at is the time of the commit, or zero if none was needed.
func (p *Peers) Recorded(claims map[string]string, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for node := range claims {
		delete(p.stores.claims, node)
	}
	p.stores.committed = cmp.Or(at, p.stores.committed)
}

// connected reports whether a node has a session, and has described itself in it.
func (d *Sessions) connected(node string) bool {
	s := d.session(node)
	return s != nil && s.met.Load()
}

// reconcileStores commits the next step of the stores.
func (d *Sessions) reconcileStores(ctx context.Context, now time.Time) {
	d.recording.Lock()
	defer d.recording.Unlock()
	next, claims := d.peers.NextRecord(d.cfg.State.Stores(), d.cfg.State.Trust(), d.connected, now)
	if next == nil {
		return
	}
	if err := d.record(ctx, next, "", ""); err != nil {
		d.cfg.Log.Debug("cannot record the stores", "err", err)
		return
	}
	d.peers.Recorded(claims, now)
}

// RecordWrites commits the progress of the stores at once. A leader calls it before it stops.
func (d *Sessions) RecordWrites(ctx context.Context) {
	d.peers.mu.Lock()
	d.peers.stores.committed = time.Time{}
	d.peers.mu.Unlock()
	d.reconcileStores(ctx, time.Now())
}

// record commits a record of the stores. The caller holds d.recording.
func (d *Sessions) record(ctx context.Context, next *keeperapi.Stores, who, why string) error {
	before := d.cfg.State.Stores()
	command := state.RecordStores(next)
	command.Who, command.Why = who, why
	r, err := d.cfg.Propose(ctx, command)
	if err != nil {
		return err
	}
	if r.Error != nil {
		return r.Error
	}
	log := d.cfg.Log
	if who != "" {
		log = log.With("who", who, "why", why)
	}
	for _, store := range next.Shards {
		if old := before.Of(store.Shard); old.Generation != store.Generation || !slices.Equal(old.Names(), store.Names()) {
			log.Info("recorded the store", "shard", cmp.Or(store.Shard, keeperapi.MainShard), "generation", store.Generation, "nodes", store.Names())
		}
	}
	return nil
}

// Stores returns the record of the stores, and how far the nodes are with it. Only the leader knows that.
func (d *Sessions) Stores() *keeperapi.StoresStatus {
	committed := d.cfg.State.Stores()
	_, f, _ := d.peers.Observe(committed, d.cfg.State.Trust(), d.connected)
	return &keeperapi.StoresStatus{Stores: *cmp.Or(committed, &keeperapi.Stores{}), Pending: storeplan.Pending(committed, f)}
}

// ChangeStores records an operator's change.
func (d *Sessions) ChangeStores(ctx context.Context, who string, change *keeperapi.StoresChange) (*keeperapi.StoresChanged, error) {
	d.recording.Lock()
	defer d.recording.Unlock()
	defer d.wake()
	next, f, _ := d.peers.Observe(d.cfg.State.Stores(), d.cfg.State.Trust(), d.connected)
	out := &keeperapi.StoresChanged{}
	if change.Supersede {
		next = storeplan.Supersede(next, f.NewID)
	} else {
		var no *keeperapi.Error
		before := next
		next, out.Effect, no = storeplan.Use(next, f, change.Use, change.Force)
		if no != nil {
			return nil, no
		}
		shard := next.Nodes()[change.Use]
		if change.Restores && next.Of(shard).Generation > before.Of(shard).Generation {
			next = storeplan.ExpectRestore(next, shard, f.NewID)
		}
		out.Store = next.Of(shard)
	}
	return out, d.record(ctx, next, who, change.Why)
}

// observeReplicas is peers.Observe with the replicas' own reports, on which only moves and removals depend.
func (d *Sessions) observeReplicas() (*keeperapi.Stores, *storeplan.Fleet) {
	record, f, _ := d.peers.Observe(d.cfg.State.Stores(), d.cfg.State.Trust(), d.connected)
	for i, n := range f.Nodes {
		if s := d.session(n.Name); s != nil {
			f.Nodes[i].Stalled = s.replicaStalled()
		}
	}
	return record, f
}

func (s *session) replicaStalled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.beat != nil && s.beat.Load[keeperapi.LoadReplicaStalled] > 0
}

// AwaitReplicas gives stalled replicas the time to report again, because a report can be two heartbeats old.
func (d *Sessions) AwaitReplicas(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*d.cfg.Timing.Beat)
	defer cancel()
	all := func(string, map[string]string) bool { return true }
	for ctx.Err() == nil && slices.ContainsFunc(d.covered(all), (*session).replicaStalled) {
		time.Sleep(d.cfg.Timing.Gather)
	}
}

// Fleet returns what the leader knows of the nodes and the stores.
func (d *Sessions) Fleet() *roles.Fleet {
	record, f := d.observeReplicas()
	return &roles.Fleet{Fleet: *f, Record: record, Shards: d.cfg.State.Placement().OrEmpty().Shards}
}

// MoveReplica records a result of storeplan.HandOver. It does nothing if the record has changed since, because the
// caller then decides again.
func (d *Sessions) MoveReplica(ctx context.Context, next *keeperapi.Stores, who, why string) error {
	d.recording.Lock()
	defer d.recording.Unlock()
	if now := d.cfg.State.Stores(); now == nil || now.ID != next.ID || now.Revision+1 != next.Revision {
		return nil
	}
	defer d.wake()
	d.peers.mu.Lock()
	next = storeplan.WithWrites(next, d.peers.stores.writes)
	d.peers.mu.Unlock()
	return d.record(ctx, next, who, why)
}
