// Package upgrade transfers a running node to a new process without dropping its connections. The old process calls
// [HandOver]. The new process calls [Meet], [Predecessor.TakeOver] and [Predecessor.Finish].
//
// At any moment one process has the connections: the old one until the new one has written handover.KindTook, which
// it does before it touches a socket. So the old process resumes only if the new one is dead and has not written
// that record. The new process takes over as soon as it has all state, even if the old one has died.
package upgrade

import (
	"log/slog"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/api/private"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// Config lists the parts of a node whose state is transferred.
type Config struct {
	Loops    *figures.Loops
	Shared   *conn.Shared
	Broker   *broker.Broker
	Knobs    *knob.Registry
	Fleet    *fleet.Fleet // nil on a node that stands alone
	Store    Store        // nil on a node that can have none
	Events   *events.Feeds
	Webhooks Webhooks
	Private  *private.Servers
	Log      *slog.Logger
}

// Store is the node's position in the message store.
type Store interface {
	HandOver(*handover.Link) error
	TakeOver(record []byte) error
}

// Webhooks is the webhooks of a dialect. Its methods are like those of events.Feeds.
type Webhooks interface {
	HandOver(*handover.Link) error
	TakeOver(record []byte) error
	Start()
	Release()
	Leave()
}

// sourceAdmin is the source of knobs that were set on this node alone.
const sourceAdmin = "admin"
