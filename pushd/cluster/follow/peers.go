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
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/durable"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/signal"
)

// Peers are the other nodes of the fleet, and the secret by which they know each
// other. Both are on disk too, so that a node finds the others while no keeper
// answers. Make it with NewPeers.
type Peers struct {
	// Answers reports whether a node is heard from, directly or through a third node. Such a node
	// stays in the list, or returns to it, although the keepers have given it up: its users are not
	// absent. Set it before Take; with nil, no node is heard from.
	Answers func(node string) bool

	placed func(*keeperapi.Placement) // see OnPlacement
	behind atomic.Bool                // see KeepersBehind

	file string
	log  *slog.Logger
	told signal.Signal[*keeperapi.Peers]

	mu     sync.Mutex // held for a change with its write to disk
	me     keeperapi.Peer
	latest keeperapi.Peers       // what the keepers sent last
	spared bool                  // the list has a node that latest lacks
	former map[string]formerPeer // by ID
	at     addresses             // where this node is reached, or was last
}

// formerPeer is a node that was dropped from the list. A process that has just started drops a running
// node that the keepers do not list, because it has not heard from that node yet.
type formerPeer struct {
	keeperapi.Peer
	droppedAt time.Time
}

// formerMax is how long a dropped node can return without the keepers.
const formerMax = time.Minute

type addresses struct {
	Address string `json:"address,omitempty"`
	Copies  string `json:"copies,omitempty"` // see keeperapi.Peer
}

// peersFile is what is on disk.
type peersFile struct {
	keeperapi.Peers
	addresses
}

// NewPeers returns what was told last, by its file, which may be absent. me is this
// node.
func NewPeers(file string, me keeperapi.Peer, log *slog.Logger) *Peers {
	p := &Peers{file: file, log: log, me: me, former: map[string]formerPeer{}}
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

// forKeepers implements agent.Peers.
type forKeepers struct{ *Peers }

func (k forKeepers) Known() (me keeperapi.Peer, secret string) {
	me, secret = k.Peers.Known()
	return me.SeenFrom(""), secret
}

// Others returns the secret and the other nodes, and a channel that is closed when
// either changes. They must not be changed.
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

// brought notes that what this node Brings is with the others.
func (p *Peers) brought() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.me.Brings = false
}

// save needs the lock.
func (p *Peers) save(told *keeperapi.Peers) {
	text, err := json.Marshal(peersFile{*told, p.at})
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
	p.take(now)
}

// Sweep applies changes of Answers to the list. Call it about once a second.
func (p *Peers) Sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.former, func(_ string, n formerPeer) bool { return time.Since(n.droppedAt) > formerMax })
	if p.spared || slices.ContainsFunc(slices.Collect(maps.Keys(p.former)), p.answers) {
		p.take(p.latest)
	}
}

func (p *Peers) answers(node string) bool { return p.Answers != nil && p.Answers(node) }

func (p *Peers) take(now keeperapi.Peers) {
	old, _ := p.told.Get()
	list := slices.DeleteFunc(keeperapi.AllSeenFrom(now.List, p.me.Shard), func(n keeperapi.Peer) bool { return n.ID == p.me.ID })
	p.latest, p.spared = now, false
	for _, n := range old.List {
		n.Key = "" // the keepers do not vouch for a node that they do not list
		switch {
		case slices.ContainsFunc(list, func(m keeperapi.Peer) bool { return m.ID == n.ID }):
		case slices.Contains(now.Removed, n.ID):
		case now.Partial: // a new leader has not heard of the rest yet
			list = append(list, n)
		case p.answers(n.ID):
			list, p.spared = append(list, n), true
		default:
			p.former[n.ID] = formerPeer{n, time.Now()}
		}
	}
	for id, n := range p.former {
		switch {
		case slices.Contains(now.Removed, id) || slices.ContainsFunc(list, func(m keeperapi.Peer) bool { return m.ID == id }):
			delete(p.former, id)
		case p.answers(id):
			list, p.spared = append(list, n.Peer), true
			delete(p.former, id)
		}
	}
	slices.SortFunc(list, func(a, b keeperapi.Peer) int { return strings.Compare(a.ID, b.ID) })
	if p.behind.Store(!now.Placement.Extends(old.Placement)); p.behind.Load() || reflect.DeepEqual(now.Placement, old.Placement) {
		now.Placement = old.Placement
	}
	if now.Placement == old.Placement && now.Secret == old.Secret && now.SecretStep == old.SecretStep && now.TrustRevision == old.TrustRevision && slices.Equal(list, old.List) {
		return
	}
	now.List, now.Partial, now.Removed = list, false, nil
	p.save(&now)
	p.tell(&now)
}
