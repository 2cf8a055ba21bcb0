package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// How long a starting node waits for the keepers to accept its name: at most, and if they fail.
const (
	verdictMax     = 2 * time.Second
	verdictFailing = 300 * time.Millisecond
)

// awaitVerdict keeps the copy of a running node from disturbing that node's links.
func (n *Node) awaitVerdict(ctx context.Context) {
	if n.engine.peers == nil || n.heir != nil || n.cfg.Keeper.Embedded() {
		return
	}
	for begin := time.Now(); ctx.Err() == nil && time.Since(begin) < verdictMax; time.Sleep(5 * time.Millisecond) {
		s := n.keeper.follower.Session()
		if s.Connected || s.NameTaken != "" || s.Err != nil && time.Since(begin) > verdictFailing {
			return
		}
	}
}

// exclusion returns why the node must stay out of the fleet, or nil.
func (n *Node) exclusion(others []keeperapi.Peer) *pushdapi.Problem {
	if n.engine.peers == nil {
		return nil
	}
	if why := n.keeper.follower.Session().NameTaken; why != "" {
		return notReady(pushdapi.ProblemNameTaken, "the keepers refuse this node: %s", why)
	}
	if len(others) >= keeperapi.PeersMax { // the keepers' list is full, and this node is not in it
		return notReady(pushdapi.ProblemFleetFull, "the keepers already list %d nodes, which is their limit: stop a node, or start this one with --fleet off", keeperapi.PeersMax)
	}
	return nil
}

// secondStore returns a problem if the node has --inbox 1 and another store is the fleet's.
func (n *Node) secondStore(others []keeperapi.Peer) *pushdapi.Problem {
	if n.engine.peers == nil || n.engine.store == nil || n.cfg.Fleet.Inbox != 1 {
		return nil
	}
	me, _ := n.engine.peers.Known()
	embedded := slices.DeleteFunc(slices.Clone(others), func(p keeperapi.Peer) bool { return p.Address == keeperapi.PeerElsewhere })
	if owner := engine.FleetStore(append(embedded, me))[0]; owner.ID != me.ID {
		return notReady(pushdapi.ProblemSecondStore, "node %s already holds the fleet's stored messages, and this node's clients would not get them: restart this node without --inbox, or run three nodes with --inbox 3", owner.ID)
	}
	return nil
}

// dropSurplusReplica lets a new node with --inbox 3 run without a replica if three others have one.
func (n *Node) dropSurplusReplica(others []keeperapi.Peer) {
	r := &n.engine
	if r.store == nil || r.store.Copies == "" || !r.store.New() {
		return
	}
	ahead := slices.DeleteFunc(slices.Clone(others), func(p keeperapi.Peer) bool { return r.store.Copies != copiesLater && p.ID > n.cfg.NodeName })
	if n.keepWith(ahead) <= n.cfg.Fleet.Inbox {
		return
	}
	n.log.Info("three other nodes hold the stored messages, so this node runs without a replica; to replace one of them, use its --node-name")
	if r.store = nil; r.held != nil {
		r.held.Close()
	}
	n.keeper.follower.Announce(func(me *keeperapi.Peer) { me.Inbox, me.Copies, me.Brings = 0, "", false })
}

// hasStore reports whether the node holds the store or a replica, or provides it on an external NATS.
func (n *Node) hasStore() bool {
	if n.engine.peers == nil {
		return n.cfg.Fleet.Inbox > 0
	}
	me, _ := n.engine.peers.Known()
	return me.Inbox > 0
}

// admitStore waits until an external NATS can be this fleet's store, and returns the value for
// inbox.Config.Fleet. It calls refused while the node has to refuse stored messages.
func (n *Node) admitStore(ctx context.Context, conn *nats.Conn, refused func()) (func() []string, error) {
	if n.cfg.Fleet.NATS == "" {
		return nil, nil
	}
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := inbox.Admit(ctx, conn, n.fleetIdentities())
		if err == nil {
			n.engine.refusal.Store(nil)
			return n.fleetIdentities, nil
		}
		if pause == time.Second { // no longer the normal delay of a start
			refused()
			if old := n.engine.refusal.Swap(&err); old == nil || (*old).Error() != err.Error() {
				n.log.Error("stored messages are refused", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil, engine.ErrNoStore
		case <-time.After(pause):
		}
	}
}

// fleetIdentities returns the names by which the fleet owns its streams on an external NATS.
func (n *Node) fleetIdentities() (ids []string) {
	if name := n.cfg.Fleet.Name; name != "" {
		ids = append(ids, name)
	} else if n.keeper.follower == nil {
		return []string{"standalone"}
	}
	if f := n.keeper.follower; f != nil && f.Session().Cluster != "" {
		ids = append(ids, f.Session().Cluster)
	}
	if n.engine.peers != nil {
		if _, secret := n.engine.peers.Known(); secret != "" { // outlives a recovery of the keepers
			sum := sha256.Sum256([]byte("pushfleet identity " + secret))
			ids = append(ids, hex.EncodeToString(sum[:8]))
		}
	}
	return ids
}
