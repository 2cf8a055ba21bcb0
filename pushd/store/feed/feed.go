// Package feed gets stored messages and follows (durable subscriptions) to the nodes that need them.
//
// A StoreNode reads all messages and follows, and forwards them by name. A Gateway registers its connected users and
// groups with one store node, and receives only their share. Package forward has the protocol between the two.
package feed

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/internal/timing/pulse"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Config is the input of NewStoreNode and NewGateway. All fields are required.
type Config struct {
	Node string // this node's name
	// Peers returns the names of the shard's other nodes.
	Peers func() (storeNodes, gateways []string)
	// Reaches reports whether a node responds on its link. It may be nil.
	Reaches func(node string) bool
	// Followed is store.Events.Followed.
	Followed func(store.FollowChange)
	// Joined waits until a user's connections on this node have applied the changes that Followed has reported.
	Joined func(user string)
}

// node is the part that StoreNode and Gateway have in common.
type node struct {
	client  *streams.Client
	log     *msglog.Log
	cursors *acks.Table
	config  Config
	role    role
	table   *table
	records *recordReader
	writing userLocks // for changes of follows
}

// role is the part in which they differ.
type role interface {
	// hasApplied reports whether the node has applied a user's follow record, or has no use for it.
	hasApplied(user string, seq uint64) bool
	// gatewaysOf describes the gateways to which this node forwards.
	gatewaysOf(user string) spreadResponse
}

// The subjects on which a node takes requests, before its name. No stream captures them.
const (
	subjectForward = "push.w."
	subjectSpread  = "push.x."
)

func nodeSubject(prefix, node string) string {
	return string(streams.AppendName([]byte(prefix), []byte(node)))
}

func everySecond(ctx context.Context, do func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-pulse.After(time.Second):
			do()
		}
	}
}

// ReloadFollows makes the node read all follows again, because it has missed an erasure or the store was rewound.
func (n *node) ReloadFollows() { n.records.stale.Store(true) }
