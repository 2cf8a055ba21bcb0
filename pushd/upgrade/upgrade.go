// Package upgrade transfers a running node to a new process without dropping its connections. The old process calls
// [HandOver]. The new process calls [Meet], [Predecessor.TakeOver] and [Predecessor.Finish].
//
// At any moment one process has the connections: the old one until the new one has written handover.KindTook, which
// it does before it touches a socket. So the old process resumes only if the new one is dead and has not written
// that record. The new process takes over as soon as it has all state, even if the old one has died.
//
// If the new process dies after KindTook but before its first loop iteration, the old process cannot know what the
// clients were sent, so it closes those connections and accepts new ones. The tests kill either process, or both, at
// every step.
//
// # Steps
//
// The old process runs handover.go, and the new process runs takeover.go.
//
//  1. The old process starts the new binary, using the path from which the old process was started. The two processes
//     communicate over socket pairs: one for control, one for messages, and one for each event loop. The new process
//     completes the slow parts of its initialization, and then reports that it is ready.
//  2. Each event loop transfers its connections in batches, and keeps serving them in the meantime
//     (session/precopy.go). For each connection, the loop sends a record of tagged fields, including the queue and
//     the TLS keys, and passes the socket with SCM_RIGHTS. The loop then resends the connections whose state has
//     changed, until only a few changes remain or their number stops falling.
//  3. Each publisher finishes its current message and then pauses. The loops empty their queues, send the last
//     changes and stop. Shared state, such as replay buffers, is sent after all loops have stopped.
//  4. The new process lists the connections that it cannot take over, and the old process closes them. The new
//     process sends KindTook. The old process then releases the connections, and hands over each API connection once
//     its current request has finished.
//  5. The old process removes its copies of the sockets from its epoll sets, and closes them. It spends at most 15 s
//     on this step, and then exits. For 30 s after the switch, the new process calls shutdown on a socket before
//     closing it. The client then sees the close immediately, even if the old process still holds a copy of the
//     socket.
//
// Step 2 copies replay buffers in the same way, both before and after the connections, and sends each message only
// once. It also copies group logs, last values and a fleet node's empty groups. These report their changes to
// handover.Changes, so later rounds and step 3 do not visit the unchanged ones. When the new process receives a
// socket, it discards the socket's first "writable" event, so that its loops start without a backlog of events.
//
// Steps 2 and 5 compete with the clients for CPU time, so handover.Pace divides them into slices, with pauses that
// grow on a busy machine. The last pass over the replay buffers has no pauses, so that a fast publisher cannot build
// up a backlog before step 3.
//
// Both processes read CLOCK_MONOTONIC, so timestamps need no conversion. The old process also passes on its secret
// hash keys, so that long-lived hashes stay valid (pushd/memory/keyed).
package upgrade

import (
	"log/slog"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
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
	Counters *prom.Floor // of /metrics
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
