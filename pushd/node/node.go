// Package node wires the parts of one node together, and starts and stops them in order. It is the only package that
// knows all others. It holds no state of the process, so several nodes can run in one test.
package node

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/system/daemon"
	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/api/ports"
	"github.com/pushfleet/pushfleet/pushd/api/public"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/cluster/catchup"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/nodeinfo"
	"github.com/pushfleet/pushfleet/pushd/control/backups"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/converge"
	"github.com/pushfleet/pushfleet/pushd/control/credentials"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/control/drain"
	"github.com/pushfleet/pushfleet/pushd/control/erase"
	"github.com/pushfleet/pushfleet/pushd/control/keepers"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/control/listeners"
	"github.com/pushfleet/pushfleet/pushd/control/loops"
	"github.com/pushfleet/pushfleet/pushd/control/membership"
	"github.com/pushfleet/pushfleet/pushd/control/peers"
	"github.com/pushfleet/pushfleet/pushd/control/preflight"
	"github.com/pushfleet/pushfleet/pushd/control/tune"
	"github.com/pushfleet/pushfleet/pushd/control/webhooks"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/tickets"
	"github.com/pushfleet/pushfleet/pushd/meter/speed"
	"github.com/pushfleet/pushfleet/pushd/observe/assess"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
	"github.com/pushfleet/pushfleet/pushd/observe/journal"
	"github.com/pushfleet/pushfleet/pushd/observe/recorder"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
	"github.com/pushfleet/pushfleet/pushd/observe/tally"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

// Node is one gateway. Make it with New, then Start and Stop it once.
type Node struct {
	cfg     config.Config
	log     *slog.Logger
	epoch   string // of this start
	started time.Time
	heir    *upgrade.Predecessor // nil except in a successor

	// The process.
	life      *lifecycle.State
	restarter *lifecycle.Restarter
	drainer   *drain.Drainer
	successor successor
	joining   bool           // the node listens for clients only once it has joined its fleet
	stop      chan struct{}  // closed to end the goroutines of running
	running   sync.WaitGroup // see runBackground
	planted   planted        // faults, in builds for tests

	// Configuration.
	knobs     knobs
	keepers   *keepers.Session
	items     *distributed.Items
	converge  *converge.Settings // see buildSettings
	preflight *preflight.Checker
	tlsFiles  *credentials.TLSFiles
	tuner     *tune.Tuner

	// Clients.
	listeners   *listeners.Set
	loops       *loops.Pool
	shared      *conn.Shared
	tokens      *auth.JWT // nil if the node accepts none
	tickets     *tickets.Ring
	ticketFile  *tlsfile.Tickets // nil without --tls-ticket-secret-file
	pusher      pusherParts
	revocations *revocation.Record
	lastValues  *retained.File

	// Back ends and operators.
	publish  *broker.Broker
	api      *api.Server
	admin    *admin.API // nil before startPorts
	ports    ports.Ports
	public   *public.Server // nil without --api-on-client-port
	bearers  *access.Book
	events   *events.Feeds
	webhooks *webhooks.Targets

	// Other nodes and the store.
	member   *membership.Member
	fleet    *fleet.Fleet // nil if the node stands alone
	peers    peers.Directory
	catchUp  *catchup.Puller // nil if the node stands alone
	applying catchup.Pending
	relay    *broker.Relay // nil if the node stands alone
	nodeInfo *nodeinfo.Exchange
	inbox    *shards.Store // nil if the node can have none
	eraser   *erase.Eraser
	restore  backups.Restore

	// Monitoring.
	figures  *figures.Taker
	counters prom.Floor // of /metrics
	conns    conns.Conns
	quota    conns.QuotaGauge
	memory   conns.MemoryGauge // used only while a sample is taken
	machine  speed.Machine     // likewise
	stored   tally.Store
	journal  *journal.Journal
	recorder *recorder.Recorder
	checker  *selfprobe.Checker
	grants   selfprobe.Grants
	assessor *assess.Assessor

	hasLoops atomic.Bool // the event loops run, and have all connections of a predecessor
	cutOff   atomic.Bool // see setCutOff
	linkedAt time.Time   // when setCutOff last found the node not isolated
	unready  atomic.Bool // the last result of readiness, which is too slow for each publish

	succeededLastRelease atomic.Int64 // when this process took over from the release build.Oldest, in s since 1970, or 0
}

// Name is what the fleet calls the node.
func (n *Node) Name() string { return n.cfg.NodeName }

// ClientAddrs are the addresses clients connect to, with real port numbers.
func (n *Node) ClientAddrs() []string {
	all, _, _ := n.listeners.Addrs()
	return all
}

// PrivateAddr is the address of the server API, with its real port number.
func (n *Node) PrivateAddr() string { return n.ports.Private }

// APIAddr is the address of --api with its real port number, or "".
func (n *Node) APIAddr() string { return n.ports.API }

// HealthAddr is the address of --health with its real port number, or "".
func (n *Node) HealthAddr() string { return n.ports.Health }

// AdminSocket is the path of the admin socket.
func (n *Node) AdminSocket() string { return n.cfg.AdminSocket }

// KeeperSocket is the path of the embedded keeper's socket.
func (n *Node) KeeperSocket() string { return n.cfg.KeeperSocket() }

// Engine returns the node's NATS engine, or nil while it needs none.
func (n *Node) Engine() *engine.Engine { return n.member.Engine() }

// Ready returns why the node accepts no clients, or nil. A successor accepts them before Start returns.
func (n *Node) Ready() error { return n.drainer.Ready() }

// StatusLine is what systemctl status shows of the node.
func (n *Node) StatusLine() string { return n.figures.Second(context.Background()).Line() }

// Restarts yields the binary to start after Stop, when an operator has requested a restart.
func (n *Node) Restarts() <-chan string { return n.restarter.Requested() }

// Inherit makes the node accept clients from sockets that systemd holds. Call it before Start.
func (n *Node) Inherit(sockets []daemon.Inherited) { n.listeners.Inherit(sockets) }

// TurnLogLevel lets the knob log.level set v, now and when it changes. Call it before Start.
func (n *Node) TurnLogLevel(v *slog.LevelVar) { n.tuner.TurnLevel(v) }

func version(node string) pushdapi.Version {
	return pushdapi.Version{Version: build.Version, Commit: build.Commit(), Go: runtime.Version(), Node: node, Place: new(pushdapi.Here())}
}
