package storeplan

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// State is how a directory relates to a recorded replica.
type State int

// The states of a directory.
const (
	Foreign  State = iota // it holds another store
	Missing               // it is empty
	Outdated              // it is an earlier copy of the replica
	Chosen                // the replica is to start here, empty
	Current               // it is the replica
)

// Usable reports whether a directory in this state may serve.
func (s State) Usable() bool { return s == Chosen || s == Current }

// StateOf compares a node's directory with the replica that is recorded for the node.
func StateOf(r keeperapi.Replica, o keeperapi.StoreOffer) State {
	switch {
	case r.From != "" && (r.From == o.Dir || o.Data == keeperapi.DataNone):
		return Chosen
	case o.Data == keeperapi.DataNone:
		return Missing
	case r.Dir == "" || o.Dir == "":
		return Current
	case r.Dir != o.Dir:
		return Foreign
	case o.Writes < max(r.Writes, o.Had):
		return Outdated
	}
	return Current
}

// Role is what a node does with its directory.
type Role struct {
	Copies int // of the store that the directory serves: 1 or 3, or 0 if it stays closed
	// Spare says that the node keeps an address ready, because it may soon get a replica.
	Spare bool
	// Recovering says that the node keeps the address of its replica, but that other nodes must not use its store yet.
	Recovering bool
	// Start is the identity of an empty directory that the node must first create, or "". It is for a replica if Spare is set.
	Start string
	// Shrink says that the node must first turn its replica into a single store.
	Shrink bool
}

// RoleOf returns the role of a node in a recorded store.
func RoleOf(store keeperapi.Store, node string, o keeperapi.StoreOffer) Role {
	r, recorded := store.On(node)
	state := StateOf(r, o)
	switch {
	case o.Inbox == 0:
		return Role{}
	case !recorded:
		return Role{Spare: Node{StoreOffer: o}.mayReplicate() && len(store.Replicas) < replicated}
	case !state.Usable() || store.Copies == replicated && (o.Inbox != replicated || o.Restoring):
		return Role{}
	case state == Chosen:
		return Role{Spare: store.Copies == replicated, Start: r.Dir}
	case r.From != "": // until the keepers have seen the new directory, they would not miss it
		return Role{Spare: store.Copies == replicated}
	case store.Shrinking:
		return Role{Copies: 1, Shrink: o.Data != keeperapi.DataSingle}
	case store.Copies == 1 && o.Data == keeperapi.DataSingle:
		return Role{Copies: 1}
	}
	return Role{Copies: replicated}
}

// Undecided reports whether the keepers have never recorded a store for the shard. Nodes then use the store that is
// running, if there is only one. That is so for the data of releases up to 0.4.0, until the keepers have adopted it.
func Undecided(store keeperapi.Store) bool { return store.Generation == 0 && !store.Conflict }

// UnrecordedRole is RoleOf for an Undecided store. It creates no store. others are seen from the node's shard.
func UnrecordedRole(o keeperapi.StoreOffer, others []keeperapi.Peer) Role {
	_, replicas := announced(others)
	switch {
	case o.Inbox == 0:
		return Role{}
	case o.Data == keeperapi.DataSingle:
		return Role{Copies: 1}
	case o.Data != keeperapi.DataNone:
		return Role{Copies: replicated}
	}
	return Role{Spare: o.Inbox > 1 && len(replicas) < replicated}
}

// announced returns the nodes that announce a single store, and those that announce a replica.
func announced(peers []keeperapi.Peer) (singles, replicas []string) {
	for _, p := range peers {
		switch {
		case p.Address == keeperapi.PeerElsewhere:
		case p.Inbox == 1:
			singles = append(singles, p.ID)
		case p.Inbox > 1:
			replicas = append(replicas, p.ID)
		}
	}
	return singles, replicas
}

// Holders returns the nodes that hold a shard's store. all has every node, including the caller.
func Holders(store keeperapi.Store, all []keeperapi.Peer) []string {
	if !Undecided(store) { // a node that has not started its directory yet may still have another one open
		store.Replicas = slices.DeleteFunc(slices.Clone(store.Replicas), func(r keeperapi.Replica) bool { return r.From != "" })
		return store.Names()
	}
	switch singles, replicas := announced(keeperapi.AllSeenFrom(all, store.Shard)); {
	case len(singles) == 0 || len(replicas) >= replicated:
		return replicas
	case len(singles) == 1:
		return singles
	}
	return nil
}

// Mask returns a copy of others in which only the Holders of each shard are store nodes. While a store
// grows, all of them have Brings, so that it stays unused even if its source is down.
func Mask(record *keeperapi.Stores, me keeperapi.Peer, others []keeperapi.Peer) []keeperapi.Peer {
	all := append(slices.Clone(others), me)
	holders := map[string][]string{}
	masked := slices.Clone(others)
	for i, p := range masked {
		if _, known := holders[p.Shard]; !known {
			holders[p.Shard] = Holders(record.Of(p.Shard), all)
		}
		switch {
		case p.Address == keeperapi.PeerElsewhere:
		case !slices.Contains(holders[p.Shard], p.ID):
			p.Inbox, p.Copies, p.Brings, p.Aside = 0, "", false, keeperapi.StoreRole{}
		case record.Of(p.Shard).Source != "":
			p = p.SeenFrom(p.Shard)
			p.Brings = true
		}
		masked[i] = p.SeenFrom(me.Shard)
	}
	return masked
}
