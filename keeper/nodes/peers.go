package nodes

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// Peers are the nodes that reach each other, and the secret by which they know that
// they may. The leader has the nodes in memory only, and the secret too until the replicated
// state has one: nodes bring them to the next leader.
type Peers struct {
	Frame signal.Signal[*[]byte] // the encoded list for the nodes; nil before the first

	mu      sync.Mutex
	secret  string
	brought bool // by a node, so that no other one brings another
	all     map[string]keeperapi.Peer
	gone    map[string]time.Time  // since when a node of all has no lease
	steps   map[string]uint64     // the SecretStep of each node of all
	keys    keeperapi.Peers       // from the replicated state; without a list
	hosts   map[string]state.Host // from the replicated state
	partial bool                  // see keeperapi.Peers
	looked  bool                  // partial is this leader's own finding
	changed bool                  // since the nodes were told
	next    time.Time
	returns returns
	ledAt   time.Time

	placement *keeperapi.Placement // from the replicated state
	stores    stores
}

// upgradeMax is how long a node may be away that goes on with another program: the
// others do not hear of it.
const upgradeMax = 3 * time.Second

// Lead forgets what an earlier leadership knew, but for the secret, which is better
// than a new one.
func (p *Peers) Lead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all, p.gone, p.brought = map[string]keeperapi.Peer{}, map[string]time.Time{}, false
	p.steps, p.stores = map[string]uint64{}, newStores()
	p.returns, p.ledAt, p.looked = newReturns(), time.Now(), false
	p.Frame.Set(nil)
}

// Resign must be called before the sessions end with a leadership. A request that is still under way would otherwise
// take all nodes for stopped.
func (p *Peers) Resign() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.looked = false
}

// Hello notes what a node says when it connects.
func (p *Peers) Hello(h *keeperapi.Hello) {
	if h.Peer == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.meet(h.Peer, h.ID, h.Epoch, h.Secret)
	if h.Secret != "" && h.Secret == p.secret { // so its knowledge is about this fleet
		p.stores.learn(h)
	}
}

// Update notes a change of a node. It reports whether the change is more than the progress of its store.
func (p *Peers) Update(peer *keeperapi.Peer, id, epoch string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	offer := p.stores.offers[id]
	offer.Writes = peer.Store.Writes
	step := p.steps[id]
	p.meet(peer, id, epoch, "")
	return p.changed || offer != peer.Store || step != peer.SecretStep
}

// meet notes what a node says of itself, and the secret that it was told before. It needs the lock.
func (p *Peers) meet(peer *keeperapi.Peer, id, epoch, secret string) {
	if secret != "" && !p.brought {
		p.changed = p.changed || p.secret != secret
		p.secret, p.brought = secret, true
	}
	delete(p.gone, id) // its new lease is committed later, and it reports again only after a change
	now := *peer
	now.ID, now.Epoch, now.SecretStep, now.Store = id, epoch, 0, keeperapi.StoreOffer{}
	if len(now.Settings) > settingsMax {
		now.Settings = ""
	}
	if old := p.all[id]; now.Address == "" && old.Epoch == epoch { // its next program opens in the same place
		now.Address = old.Address
	}
	offer := peer.Store
	if old := p.stores.offers[id]; p.all[id].Epoch == epoch && old.Dir == offer.Dir { // its reports can overtake each other
		offer.Writes = max(offer.Writes, old.Writes)
	}
	if old, known := p.all[id]; known || len(p.all) < keeperapi.PeersMax {
		p.returns.noteRun(id, epoch, known || secret != "", time.Now())
		now.Returned = old.Returned
		if !known {
			now.Returned = p.returns.admit(id, secret != "", time.Now())
		}
		p.all[id], p.steps[id], p.changed = now, peer.SecretStep, p.changed || old != now
		p.stores.offer(id, offer)
	}
}

// settingsMax limits keeperapi.Peer.Settings, in bytes.
const settingsMax = 64 << 10

// SettingsOf returns the keeperapi.Peer.Settings of a listed node.
func (d *Sessions) SettingsOf(id string) string {
	d.peers.mu.Lock()
	defer d.peers.mu.Unlock()
	return d.peers.all[id].Settings
}

// removedFor is how long the peers are told to drop a removed node, in ms. Later it has no secret to respond with.
const removedFor = 10 * 60 * 1000

// Follow takes the secrets and the removed nodes from the replicated state.
func (p *Peers) Follow(t *state.Trust, now keeperapi.Time) {
	keys := keeperapi.Peers{Secret: t.Secret.Current, Accepted: t.Secret.Others(), SecretStep: t.Secret.Step, Origin: t.Origin, TrustRevision: t.Revision,
		Leaving: t.Leaving()}
	for name, host := range t.Hosts {
		if host.Gateway == "" && !host.Shadow {
			keys.Hosts = append(keys.Hosts, name)
		}
	}
	slices.Sort(keys.Hosts)
	p.mu.Lock()
	defer p.mu.Unlock()
	remove := func(name string, at keeperapi.Time) {
		if now-at < removedFor {
			keys.Removed = append(keys.Removed, name)
			p.changed = p.changed || !slices.Contains(p.keys.Removed, name)
		}
		if _, listed := p.all[name]; listed {
			p.drop(name)
		}
	}
	for name, r := range t.Removed {
		remove(name, r.At)
	}
	for _, r := range t.Retired {
		if _, reused := t.Hosts[r.Name]; !reused && now-r.At < removedFor {
			remove(r.Name, r.At)
		}
	}
	slices.Sort(keys.Removed)
	p.changed = p.changed || keys.Secret != p.keys.Secret || keys.SecretStep != p.keys.SecretStep || keys.TrustRevision != p.keys.TrustRevision ||
		!slices.Equal(keys.Leaving, p.keys.Leaving) || !slices.Equal(keys.Hosts, p.keys.Hosts)
	p.keys, p.hosts = keys, t.Hosts
}

func (p *Peers) drop(id string) {
	delete(p.all, id)
	delete(p.gone, id)
	delete(p.steps, id)
	delete(p.stores.offers, id)
	p.returns.drop(id)
	p.changed = true
}

// Sweep drops nodes that are gone. alive are the nodes whose lease lasts; true for those that this leader has heard.
// connected reports whether a node has a session.
func (p *Peers) Sweep(alive map[string]bool, connected func(id string) bool, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	partial := false
	for id, heard := range alive {
		_, known := p.all[id]
		partial = partial || !known && !heard
	}
	for id := range p.all {
		since, missed := p.gone[id]
		_, here := alive[id]
		switch {
		case here:
			delete(p.gone, id)
		case !missed:
			p.gone[id] = now
		case now.Sub(since) > upgradeMax && !connected(id): // only a new session would list the node again
			p.drop(id)
		}
	}
	p.returns.observe(alive, now)
	p.secret = cmp.Or(p.keys.Secret, p.secret)
	if p.secret == "" && len(p.all) > 0 && !partial { // nobody is left who could bring one
		p.secret, p.changed = rand.Text(), true
	}
	p.partial, p.changed, p.looked = partial, p.changed || partial != p.partial, true
}

// Publish sends all nodes the list and the committed record if either has changed. trusted reports whether a node gets
// the secret in its session.
func (p *Peers) Publish(record *keeperapi.Stores, trusted func(id string) bool, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	record = cmp.Or(storeplan.WithWrites(record, p.stores.writes), &keeperapi.Stores{})
	if p.secret == "" || !p.changed && record.Revision == p.stores.told || now.Before(p.next) {
		return
	}
	f := new(p.keys)
	f.Placement, f.Record, f.Stores = p.placement, record, record.Nodes()
	f.LastStart = p.returns.lastStart
	maps.Copy(f.Stores, p.stores.claims)
	f.Secret, f.List, f.Partial = p.secret, make([]keeperapi.Peer, 0, len(p.all)), p.partial
	for _, id := range slices.Sorted(maps.Keys(p.all)) {
		peer := p.all[id]
		if peer.Key != "" && !trusted(id) { // its connections must not outlive a rotation
			peer.Key = ""
		}
		if host, joined := p.hosts[id]; joined {
			peer.Gateway = host.Gateway != ""
		}
		peer.Placed, peer.Settings = 0, ""
		f.List = append(f.List, peer)
	}
	p.changed, p.stores.told = false, record.Revision
	p.next = now.Add(time.Duration(len(p.all)) * time.Millisecond) // each is told of each
	p.Frame.Set(new(encode(&keeperapi.KeeperFrame{Peers: f})))
}

// lookAtPeers updates the list of nodes and the record of the stores, and tells the nodes.
func (d *Sessions) lookAtPeers(ctx context.Context, now time.Time) {
	d.peers.mu.Lock()
	none := len(d.peers.all) == 0 && d.cfg.State.Stores() == nil
	// No node could renew its lease without a leader. A list without those nodes would make a starting node drop them.
	grace := d.peers.secret != "" && now.Sub(d.peers.ledAt) < d.cfg.Timing.Lease/2
	d.peers.mu.Unlock()
	if none {
		return
	}
	alive, at := map[string]bool{}, d.cfg.Now()
	for _, n := range d.cfg.State.Nodes() {
		if n.DeadFor(at) <= 0 || grace {
			s := d.session(n.ID)
			alive[n.ID] = s != nil && s.met.Load()
		}
	}
	if _, here := alive[d.cfg.Inside]; !here && d.cfg.Inside != "" {
		alive[d.cfg.Inside] = false // others that begin at the same time are to wait for it
	}
	d.peers.Follow(d.cfg.State.Trust(), at)
	d.peers.place(d.cfg.State.Placement())
	connected := func(id string) bool { return d.session(id) != nil }
	d.peers.Sweep(alive, connected, now)
	d.reconcileStores(ctx, now)
	d.peers.Publish(d.cfg.State.Stores(), func(id string) bool { s := d.session(id); return s != nil && s.mayKnowSecret() }, now)
}
