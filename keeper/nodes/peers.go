package nodes

import (
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/signal"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// peers are the nodes that reach each other, and the secret by which they know that
// they may. The leader has the nodes in memory only, and the secret too until the replicated
// state has one: nodes bring them to the next leader.
type peers struct {
	told signal.Signal[*[]byte] // the frame for all who want it; nil while there is none

	mu      sync.Mutex
	secret  string
	brought bool // by a node, so that no other one brings another
	all     map[string]keeperapi.Peer
	gone    map[string]time.Time // since when a node of all has no lease
	steps   map[string]uint64    // the SecretStep of each node of all
	keys    keeperapi.Peers      // from the replicated state; without a list
	partial bool                 // in what was told
	changed bool                 // since then
	next    time.Time
	returns returns
	ledAt   time.Time

	placement *keeperapi.Placement // from the replicated state
	replicas  map[string]string    // the shard of each store node, even if it is gone
}

// upgradeMax is how long a node may be away that goes on with another program: the
// others do not hear of it.
const upgradeMax = 3 * time.Second

// lead forgets what an earlier leadership knew, but for the secret, which is better
// than a new one.
func (p *peers) lead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all, p.gone, p.brought = map[string]keeperapi.Peer{}, map[string]time.Time{}, false
	p.steps, p.replicas = map[string]uint64{}, map[string]string{}
	p.returns, p.ledAt = newReturns(), time.Now()
	p.told.Set(nil)
}

// met notes what a node says of itself, and the secret that it was told before.
func (p *peers) met(peer *keeperapi.Peer, id, epoch, secret string) {
	if peer == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if secret != "" && !p.brought {
		p.changed = p.changed || p.secret != secret
		p.secret, p.brought = secret, true
	}
	delete(p.gone, id) // its new lease is committed later, and it reports again only after a change
	now := *peer
	now.ID, now.Epoch, now.SecretStep = id, epoch, 0
	if len(now.Settings) > settingsMax {
		now.Settings = ""
	}
	if old := p.all[id]; now.Address == "" && old.Epoch == epoch { // its next program opens in the same place
		now.Address = old.Address
	}
	if old, known := p.all[id]; known || len(p.all) < keeperapi.PeersMax {
		now.Returned = old.Returned
		if !known {
			now.Returned = p.returns.admit(id, secret != "", time.Now())
		}
		p.all[id], p.steps[id], p.changed = now, peer.SecretStep, p.changed || old != now
	}
	if delete(p.replicas, id); now.SeenFrom(now.Shard).Inbox > 0 && len(p.replicas) < keeperapi.PeersMax {
		p.replicas[id] = now.Shard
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

// follow takes the secrets and the removed nodes from the replicated state.
func (p *peers) follow(t *state.Trust, now keeperapi.Time) {
	keys := keeperapi.Peers{Secret: t.Secret.Current, Accepted: t.Secret.Others(), SecretStep: t.Secret.Step, Origin: t.Origin, TrustRevision: t.Revision}
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, r := range t.Removed {
		if now-r.At < removedFor {
			keys.Removed = append(keys.Removed, name)
		}
		if _, listed := p.all[name]; listed {
			p.drop(name)
		}
		if _, stored := p.replicas[name]; stored {
			delete(p.replicas, name)
			p.changed = true
		}
	}
	p.changed = p.changed || keys.Secret != p.keys.Secret || keys.SecretStep != p.keys.SecretStep || keys.TrustRevision != p.keys.TrustRevision
	p.keys = keys
}

func (p *peers) drop(id string) {
	delete(p.all, id)
	delete(p.gone, id)
	delete(p.steps, id)
	p.returns.drop(id)
	p.changed = true
}

// look drops nodes that are gone, and tells all when something has changed. alive are
// the nodes whose lease lasts; true for those that this leader has heard. connected reports
// whether a node has a session, and trusted whether it gets the secret in that session.
func (p *peers) look(alive map[string]bool, connected, trusted func(id string) bool, now time.Time) {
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
	if p.secret == "" || !p.changed && partial == p.partial || now.Before(p.next) {
		return
	}
	p.forgetReplacedStores()
	f := new(p.keys)
	f.Placement, f.Stores = p.placement, p.replicas
	f.Secret, f.List, f.Partial = p.secret, make([]keeperapi.Peer, 0, len(p.all)), partial
	for _, id := range slices.Sorted(maps.Keys(p.all)) {
		peer := p.all[id]
		if peer.Key != "" && !trusted(id) { // its connections must not outlive a rotation
			peer.Key = ""
		}
		peer.Placed, peer.Settings = 0, ""
		f.List = append(f.List, peer)
	}
	p.partial, p.changed = partial, false
	p.next = now.Add(time.Duration(len(p.all)) * time.Millisecond) // each is told of each
	p.told.Set(new(encode(&keeperapi.KeeperFrame{Peers: f})))
}

// lookAtPeers is described at look.
func (d *Sessions) lookAtPeers(now time.Time) {
	d.peers.mu.Lock()
	none := len(d.peers.all) == 0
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
	d.peers.follow(d.cfg.State.Trust(), at)
	d.peers.place(d.cfg.State.Placement())
	connected := func(id string) bool { return d.session(id) != nil }
	d.peers.look(alive, connected, func(id string) bool { s := d.session(id); return s != nil && s.mayKnowSecret() }, now)
}
