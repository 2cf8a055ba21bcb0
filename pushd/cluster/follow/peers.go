package follow

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// Peers are the other nodes of the fleet, and the secret by which they know each
// other. Both are on disk too, so that a node finds the others while no keeper
// answers. Make it with NewPeers.
type Peers struct {
	view   func(func(*view.View))     // decides which nodes are in the list
	placed func(*keeperapi.Placement) // see OnPlacement
	behind atomic.Bool                // see KeepersBehind

	file string
	log  *slog.Logger
	told signal.Signal[*keeperapi.Peers]

	mu      sync.Mutex // held for a change with its write to disk
	me      keeperapi.Peer
	dropped []droppedPeer // as saved
	at      addresses     // where this node is reached, or was last
}

// droppedPeer is the saved form of a view.Dropped.
type droppedPeer struct {
	keeperapi.Peer
	At time.Time `json:"dropped_at"`
}

type addresses struct {
	Address string `json:"address,omitempty"`
	Copies  string `json:"copies,omitempty"` // see keeperapi.Peer
}

// peersFile is what is on disk.
type peersFile struct {
	keeperapi.Peers
	addresses
	Dropped []droppedPeer `json:"dropped,omitempty"`
}

// NewPeers returns what was told last, by its file, which may be absent. me is this
// node. withView runs a function with the node's membership state machine.
func NewPeers(file string, me keeperapi.Peer, withView func(func(*view.View)), log *slog.Logger) *Peers {
	p := &Peers{file: file, log: log, me: me, view: withView}
	p.Read()
	return p
}

// Read reads the file again, which the process before may have changed.
func (p *Peers) Read() {
	var last peersFile
	text, err := os.ReadFile(p.file)
	if err == nil {
		err = json.Unmarshal(text, &last)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.log.Warn("cannot read the saved list of nodes; the other nodes are unknown until a keeper responds", "err", err)
		last = peersFile{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at, last.List = last.addresses, keeperapi.AllSeenFrom(last.List, p.me.Shard)
	p.dropped = last.Dropped
	var dropped []view.Dropped
	for _, d := range last.Dropped {
		dropped = append(dropped, view.Dropped{Peer: d.Peer, Age: time.Since(d.At)})
	}
	p.view(func(v *view.View) { v.Restore(last.List, dropped) })
	p.tell(&last.Peers)
}

// tell needs the lock.
func (p *Peers) tell(now *keeperapi.Peers) {
	if p.placed != nil {
		p.placed(now.Placement)
	}
	p.told.Set(now)
}

// OnPlacement calls apply with the current placement, and with that of each later list before Others
// returns the list. So a node never finds a store without knowing which names belong there. apply
// must not call the methods of p, except Others.
func (p *Peers) OnPlacement(apply func(*keeperapi.Placement)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	told, _ := p.told.Get()
	p.placed = apply
	apply(told.Placement)
}

// KeepersBehind reports whether the keepers lack a part of the placement that this node has, and keeps.
func (p *Peers) KeepersBehind() bool { return p.behind.Load() }

// Stores returns the fields Stores and Record of keeperapi.Peers, which must not be changed.
func (p *Peers) Stores() (map[string]string, *keeperapi.Stores) {
	told, _ := p.told.Get()
	return told.Stores, told.Record
}

// Describe edits this node's entry before the first session with the keepers.
func (p *Peers) Describe(edit func(*keeperapi.Peer)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	edit(&p.me)
}

// forKeepers implements agent.Peers.
type forKeepers struct{ *Peers }

func (k forKeepers) Known() (me keeperapi.Peer, secret string) {
	me, secret = k.Peers.Known()
	return me.SeenFrom(""), secret
}

// Others returns the secret and the other nodes, and a channel that is closed when
// either changes. They must not be changed. Partial is set only if the node has never had a complete list.
func (p *Peers) Others() (*keeperapi.Peers, <-chan struct{}) { return p.told.Get() }

// Known returns this node and the secret. Like Others, it is seen from the node's own shard.
func (p *Peers) Known() (me keeperapi.Peer, secret string) {
	told, _ := p.told.Get()
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.me, told.Secret
}

// Last is where this node is reached, or was before its start, by other nodes and by
// those that keep the same messages: who finds it there again needs no keeper for that.
func (p *Peers) Last() (address, copies string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.at.Address, p.at.Copies
}

// moveTo notes where this node is reached from now on.
func (p *Peers) moveTo(address, copies string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.me.Address, p.me.Copies = address, copies
	if now := (addresses{cmp.Or(address, p.at.Address), copies}); now != p.at {
		p.at = now
		told, _ := p.told.Get()
		p.save(told)
	}
}

// save needs the lock.
func (p *Peers) save(told *keeperapi.Peers) {
	text, err := json.Marshal(peersFile{*told, p.at, p.dropped})
	if err == nil {
		err = durable.WriteFile(p.file, append(text, '\n'), 0o600)
	}
	if err != nil {
		p.log.Error("cannot save the list of nodes; after a restart, the other nodes will be unknown until a keeper responds", "err", err)
	}
}

// Take implements agent.Peers.
func (p *Peers) Take(now keeperapi.Peers) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now.List = keeperapi.AllSeenFrom(now.List, p.me.Shard)
	p.view(func(v *view.View) { v.SetList(now) })
	old, _ := p.told.Get()
	now.Current = old.Current || slices.ContainsFunc(now.List, func(n keeperapi.Peer) bool { return n.ID == p.me.ID && n.Epoch == p.me.Epoch })
	if now.Record != nil && now.Secret == old.Secret && storeplan.Newer(now.Record, old.Record) != now.Record {
		now.Record, now.Stores = old.Record, old.Stores // until the keepers have taken it from this node
	}
	p.behind.Store(!now.Placement.Extends(old.Placement))
	if p.behind.Load() || reflect.DeepEqual(now.Placement, old.Placement) {
		now.Placement = old.Placement
	}
	if now.Partial && len(now.Stores) == 0 {
		now.Stores = old.Stores
	}
	now.Partial = now.Partial && (old.Secret == "" || old.Partial)
	now.OnGateway = old.OnGateway
	if i := slices.IndexFunc(now.List, func(n keeperapi.Peer) bool { return n.ID == p.me.ID }); i >= 0 {
		now.OnGateway = now.List[i].Gateway
	}
	p.publish(now)
}

// Sweep applies the changes of the view to the list. Call it about once a second.
func (p *Peers) Sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.view((*view.View).Sweep)
	current, _ := p.told.Get()
	p.publish(*current)
}

// publish fills in the nodes of the view, and saves and announces any change. It needs the lock.
func (p *Peers) publish(now keeperapi.Peers) {
	var dropped []droppedPeer
	p.view(func(v *view.View) {
		now.List = v.Nodes()
		for _, d := range v.Dropped() {
			dropped = append(dropped, droppedPeer{d.Peer, time.Now().Add(-d.Age)})
		}
	})
	old, _ := p.told.Get()
	same := now.Placement == old.Placement && now.Secret == old.Secret && now.SecretStep == old.SecretStep &&
		now.TrustRevision == old.TrustRevision && now.Partial == old.Partial && maps.Equal(now.Stores, old.Stores) && slices.Equal(now.List, old.List) &&
		now.Current == old.Current && now.OnGateway == old.OnGateway && slices.Equal(now.Removed, old.Removed) &&
		slices.Equal(now.Leaving, old.Leaving) && slices.Equal(now.Hosts, old.Hosts) && reflect.DeepEqual(now.Record, old.Record)
	if !same || len(dropped) != len(p.dropped) {
		p.dropped = dropped
		p.save(&now)
	}
	if !same {
		p.tell(&now)
	}
}
