package manager

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// Node has the start settings that concern the store.
type Node struct {
	Name        string
	Inbox       int           // --inbox
	Shard       string        // of the node's replica; "" for the main shard
	Sync        time.Duration // --inbox-sync
	External    bool          // the store is on a NATS server that runs elsewhere
	MemoryLimit int64         // of the node's control group, or 0
}

// Directory is this node's own copy of the store. membership.Member implements it, and describes the methods.
type Directory interface {
	Engine() *engine.Engine
	Replica() *engine.Replica
	Replicas() int
	HasStore() bool
	Recovery() string
	UnusedStore() string
}

// Record says where the fleet's store should be. membership.Member implements it, and describes the methods.
type Record interface {
	Store(shard string) keeperapi.Store
	ExpectsStore() bool
	AbsentStores(shard string) (absent []string, running bool)
	LastReplica(shard string) (node, dir string)
	Identities() []string
}

// Fleet is what the node knows about the others. membership.Member implements it, and describes the methods.
type Fleet interface {
	Alone() bool
	Known() []string
	Reaches(node string) bool
	Keepers() pushdapi.Follow
}

// Peers is the keepers' list of nodes. follow.Peers implements it, and describes the methods.
type Peers interface {
	Others() (*keeperapi.Peers, <-chan struct{})
	Known() (me keeperapi.Peer, secret string)
	KeepersBehind() bool
}
