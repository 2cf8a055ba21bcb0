package conn

import (
	"net/netip"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/netlist"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/apps"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/cluster/dispatch"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
	"github.com/pushfleet/pushfleet/pushd/observe/tap"
	"github.com/pushfleet/pushfleet/pushd/observe/trace"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Shared is what the tables of a node have in common. All of it is static
// after construction or safe for concurrent use.
type Shared struct {
	Node         push.NodeID
	Epoch        string
	Clock        *reactor.Clock
	Router       *router.Router
	Messages     *slab.Messages
	Receipts     *receipt.Table
	Closed       *stats.Closed
	Tracer       *trace.Tracer
	History      *history.Log   // nil: none is kept
	Traffic      *traffic.Meter // nil: closed connections are not ranked
	Verifier     auth.Verifier  // nil: clients name themselves
	ProxyTrusted []netip.Prefix
	AllowOrigins []string
	Shadow       bool // only clients of a tee come in
	Knobs        Knobs
	QueueKnobs   queue.Knobs
	RouterKnobs  router.Knobs
	Tap          *tap.Tap             // nil: nothing is mirrored
	TLS          *tlsconn.Server      // nil: no client speaks it
	Open         atomic.Int64         // connections of the node, handshakes included
	Others       Others               // nil: there are no other nodes
	Inbox        Inbox                // nil: class stored is a policy of queues only
	Layout       func() store.Layout  // of the store's shards, as of now; nil stands for one shard with all messages
	Dispatch     *dispatch.Dispatcher // nil: no node is named to clients
	Apps         apps.Set
	Dialect      protocol.Dialect // nil: clients speak only the native protocol
	// Doubt has Table.Doubt called for a connection of any loop, and does not wait; or nil.
	Doubt func(push.Handle)
	// Allow and Deny add to the knobs conns.allow and conns.deny.
	Allow, Deny netlist.Current
	// HasUplink reports whether Uplink has any back end now; nil means that it always has.
	HasUplink func() bool
	// Uplink takes what a client sends to the back end, or refuses it with a code for the
	// client; it must not wait. nil: there is none.
	Uplink    func(users []string, conn string, data, ref []byte) (code string, err error)
	Addresses addresses
}

// Inbox is the node's store, which may be away. Its methods must not wait.
type Inbox interface {
	store.Reader
	Keeps() bool    // the fleet has a store
	Alone() bool    // no other node has read the store since this one began
	Prepares() bool // the node is a gateway; Prepare never waits on other nodes
	Prepare(users, groups []string, ready func()) (waits bool)
}

// Others is the other nodes, from which clients come with positions.
type Others interface {
	// Recall asks what they hold for a user, and calls then with what router.Back needs when
	// they have answered or are silent. It does not wait; false if there is nobody to ask.
	Recall(q router.Recall, then func(*router.Recall, *router.Moved)) bool
	// Announce calls done once the owners of these users and groups route their messages to this
	// node. confirmed is false if an owner did not reply in time. Announce does not wait, and
	// returns false, without calling done, if the owners have confirmed already.
	Announce(users, groups []string, done func(confirmed bool)) (waits bool)
}

// Absence is what a client may have missed since it was on another node. While that is
// being asked for, all that has a position waits in the ring of its user.
type Absence struct {
	router.Recall
	Last string // position as the client has told it
	Torn bool   // stored messages to the client's groups may be missing
}

// Awaits tells that a connection waits for what other nodes hold.
func (r *Records) Awaits(h push.Handle) bool {
	return len(r.Absent) > 0 && r.Absent[h] != nil
}
