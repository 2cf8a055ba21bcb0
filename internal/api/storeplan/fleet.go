// Package storeplan decides which directories are a fleet's message store. All its functions are pure.
//
// Each node offers its directory to the keepers. Their leader calls Reconcile, and records the result. A node calls
// RoleOf to learn what it does with its directory, and Mask to find the store nodes. So a directory serves only
// after it has been recorded, and which nodes are reachable never decides which store is the fleet's.
//
// Silence never ends a store: only an operator does, or a recorded node that reports an empty directory. A lost or
// damaged replica is replaced only while two others are known to be complete.
//
// Nodes bring the record back to keepers that have lost it.
package storeplan

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// replicated is the number of copies of a store that has more than one.
const replicated = 3

// Fleet is what the leader of the keepers observes.
type Fleet struct {
	Nodes   []Node          // the running nodes, by name
	Partial bool            // the leader has not heard from all running nodes yet
	Removed map[string]bool // by an operator
	// Locked says that no removed node can connect any more, because the fleet's secret has been replaced.
	Locked bool
	// Hosts is the number of hosts that have joined with a keeper. They are meant to hold the replicas.
	Hosts int
	// States has the recorded state of each joined host. Package roles chooses the members.
	States map[string]keeperapi.HostState
	// NewID returns a random identity.
	NewID func() string
}

// assigned reports whether a node may get a replica: it is a member, or was set up by hand.
func (f *Fleet) assigned(node string) bool {
	state, joined := f.States[node]
	return !joined || state == keeperapi.HostMember
}

// Node is a running node.
type Node struct {
	Name, Shard string
	Silent      bool // it has lost its session, so its offer may no longer be true
	Stalled     bool // its replica cannot write, or is not in sync
	keeperapi.StoreOffer
}

// unlabelled reports whether the node's directory has no identity, because its disk refuses the label. Only the
// node's name can then be recorded.
func (n Node) unlabelled() bool { return n.Dir == "" }

// mayRunSingle reports whether the node can hold a store without replicas.
func (n Node) mayRunSingle() bool { return n.Inbox == 1 || n.Inbox == replicated && n.Joined }

// mayRunReplica reports whether the node can hold one of three replicas.
func (n Node) mayRunReplica() bool { return n.Inbox == replicated && !n.Restoring }

// mayReplicate reports whether a node that is not recorded can start a replica. It keeps a single store in place,
// because the operator may choose that store.
func (n Node) mayReplicate() bool {
	return n.mayRunReplica() && (n.Data == keeperapi.DataNone || n.Data == keeperapi.DataReplica)
}

// MayHold reports whether the node can keep its replica of a store, or get one.
func (n Node) MayHold(store keeperapi.Store) bool {
	_, holds := store.On(n.Name)
	return n.Inbox > 0 && !n.External && (holds || store.Copies == 0 || n.mayReplicate())
}

// shard is the part of a Fleet that matters for one shard.
type shard struct {
	*Fleet
	name string
}

// node returns a running node of the shard.
func (s shard) node(name string) (Node, bool) {
	i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return Node{}, false
	}
	if s.Nodes[i].Shard != s.name {
		return Node{Name: name}, true // it offers this shard nothing
	}
	return s.Nodes[i], true
}

// offering returns the shard's running nodes with --inbox for which keep is true.
func (s shard) offering(keep func(Node) bool) (nodes []Node) {
	for _, n := range s.Nodes {
		if n.Shard == s.name && n.Inbox > 0 && !n.Silent && !s.Removed[n.Name] && keep(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// working returns the nodes that run with their recorded directory.
func (s shard) working(store keeperapi.Store) []Node {
	return s.offering(func(n Node) bool {
		r, recorded := store.On(n.Name)
		return recorded && StateOf(r, n.StoreOffer).Usable()
	})
}

// filled is working without the replicas that are still catching up.
func (s shard) filled(store keeperapi.Store) []Node {
	return slices.DeleteFunc(s.working(store), func(n Node) bool {
		r, _ := store.On(n.Name)
		return r.Filling > 0 || store.Source != "" && n.Name != store.Source
	})
}

// candidates returns the nodes that are to take a further replica, those with an empty directory first.
func (s shard) candidates(store keeperapi.Store) []Node {
	all := append(s.unused(store, keeperapi.DataNone), s.unused(store, keeperapi.DataReplica)...)
	return slices.DeleteFunc(all, func(n Node) bool { return !s.assigned(n.Name) })
}

// unused returns the nodes outside the store that could run a replica, and have a kind of data.
func (s shard) unused(store keeperapi.Store, data keeperapi.StoreData) []Node {
	return s.offering(func(n Node) bool {
		_, recorded := store.On(n.Name)
		return !recorded && !n.External && n.mayReplicate() && n.Data == data
	})
}

// empty returns a new replica on a node.
func (s shard) empty(n Node) keeperapi.Replica {
	if n.unlabelled() {
		return keeperapi.Replica{Node: n.Name}
	}
	return keeperapi.Replica{Node: n.Name, Dir: s.NewID(), From: n.Dir}
}

// existing returns the replica that a node already has.
func existing(n Node) keeperapi.Replica {
	return keeperapi.Replica{Node: n.Name, Dir: n.Dir, Writes: n.Writes}
}

func namesOf(nodes []Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}
