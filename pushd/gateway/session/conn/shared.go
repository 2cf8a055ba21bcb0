package conn

import (
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/security/origin"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/bridge"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/outcome"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/meter/trace"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Shared is what the loops of a node have in common, by job. A part of a session keeps Core, and only those jobs that
// it uses. Everything is constant once the loops exist, or safe for concurrent use.
type Shared struct {
	Core
	Counts   Counts
	Networks Networks
	Access   Access
	Logins   Logins
	Store    Store
	Fleet    Fleet
	Uplink   Uplink
	Meters   Meters
	Checks   ExpectedChecks
	Receipts *receipt.Table
	Quota    *admission.Quota // may be nil
	TLS      *tlsconn.Server  // nil without a TLS listener
	Bridge   *bridge.Bridge   // nil if the client listeners serve no API
	// Doubt calls Table.Doubt for a connection of any loop, and does not wait. It may be nil.
	Doubt func(push.Handle)
}

// NewShared returns the state of a node without authentication, store, peers or meters.
func NewShared(core Core) *Shared {
	return &Shared{
		Core:     core,
		Networks: Networks{allowKnob: core.Knobs.Allow, denyKnob: core.Knobs.Deny, plainKnob: core.Knobs.AllowPlain},
		Access:   Access{policies: core.RouterKnobs.Policies},
	}
}

// Core is what every part of a session may use.
type Core struct {
	Node        push.NodeID
	Epoch       string
	Clock       *reactor.Clock
	Router      *router.Router
	Messages    *slab.Messages
	Apps        apps.Set
	Knobs       Knobs
	QueueKnobs  queue.Knobs
	RouterKnobs router.Knobs
}

// Counts are the numbers of the node's connections.
type Counts struct {
	Open      atomic.Int64 // includes handshakes
	BackEnds  atomic.Int64 // the part of Open that uses the API, which a drain does not wait for
	Surplus   atomic.Int64 // the part of Open that was accepted beyond conns.max
	Addresses addresses
}

// Logins are the rules for a client's first request.
type Logins struct {
	TokenCookie  string // the cookie that may hold a token, or ""
	AllowOrigins origin.List
	Shadow       bool // only the clients of a tee are admitted
	// MirroredTokens is set on a shadow without authentication, which verifies tokens only for their cost.
	MirroredTokens *auth.JWT
	// Behind reports whether the node may lack revocations, and so must refuse logins. It may be nil.
	Behind func() bool
	// DirectOnly refuses requests with the headers of a proxy, because the node does not authenticate its clients.
	DirectOnly bool
	// ProxiedAt is when DirectOnly last refused a client, in ns of Clock; 0 for never.
	ProxiedAt atomic.Int64
}

// Fleet is the rest of the fleet.
type Fleet struct {
	Others   Others               // nil if the node stands alone
	Dispatch *dispatch.Dispatcher // nil if no node is named to clients
	// MayMeetLastRelease reports whether a client may bring its position to a node of the release build.Oldest. It may be nil.
	MayMeetLastRelease func() bool
}

// Uplink passes the messages of clients to the back end.
type Uplink struct {
	// Available reports whether there is a back end now. If it is nil, Send must not be called.
	Available func() bool
	// Send takes a message, or refuses it with a code for the client. It must not wait.
	Send func(users []string, conn string, data, ref []byte) (code string, err error)
}

// Meters record what happens to the connections.
type Meters struct {
	Closed         *stats.Closed
	Tracer         *trace.Tracer
	Outcomes       outcome.Meter
	Census         service.Census
	Replays        service.Replays
	Restarts       service.Restarts
	History        *history.Log   // nil if none is kept
	Traffic        *traffic.Meter // nil if closed connections are not ranked
	Tap            *tap.Tap       // nil if nothing is mirrored
	CheckDelivered atomic.Uint64  // messages written to the connections of pushctl check
}

// Store is the node's access to stored messages.
type Store struct {
	Inbox  Inbox               // if it is nil, the class stored is only a policy of queues
	Layout func() store.Layout // of the shards, as of now; nil stands for one shard with all messages
	// Expected reports whether the fleet may have a store that Inbox has not found yet. It may be nil.
	Expected func() bool
	// OpenWait is how long logins wait for a new process to open the store.
	OpenWait time.Duration
	// IssuedTickets is set once a position has had a ticket.
	IssuedTickets atomic.Bool
}

// Exists reports whether the fleet has a store, even if this node has not reached it yet.
func (s *Store) Exists() bool {
	return s.Inbox != nil && (s.Inbox.Keeps() || s.Expected != nil && s.Expected())
}

// Inbox is the node's store, which may be away. Its methods must not wait.
type Inbox interface {
	store.Reader
	Keeps() bool    // the fleet has a store
	Alone() bool    // no other node has read the store since this one began
	Prepares() bool // the node is a gateway; Prepare never waits on other nodes
	Prepare(users, groups []string, ready func()) (waits bool)
	// ConfirmAck repeats an Ack, and calls done with nil once the acknowledgement is stored. It does not wait.
	ConfirmAck(user string, seq uint64, done func(error))
}

// Others is the other nodes, from which clients come with positions.
type Others interface {
	// Announce calls done once the owners of these users and groups route their messages to this
	// node. confirmed is false if an owner did not reply in time. Announce does not wait, and
	// returns false, without calling done, if the owners have confirmed already.
	Announce(users, groups []string, done func(confirmed bool)) (waits bool)
}
