package node

import (
	"cmp"
	"os"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/tune"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/tap"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/observe/recorder"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// knobs are all knobs of a node, declared by the rooms that obey them.
type knobs struct {
	registry      *knob.Registry
	started       []knob.State      // before the keepers' values applied
	settings      map[string]string // see config.Config.Shared
	fleetSettings []string          // see config.Config.FromFleet
	changed       *knob.Changed
	reactor       reactor.Knobs
	router        router.Knobs
	session       conn.Knobs
	queue         queue.Knobs
	publish       broker.Knobs
	fleet         fleet.Knobs
	admin         admin.Knobs
	tap           tap.Knobs
	tls           tlsconn.Knobs
	tune          tune.Knobs
	recorder      recorder.Knobs
	inbox         streams.Knobs
	events        events.Knobs
	dispatch      dispatch.Knobs
	jobs          jobs.Knobs
	messages      *knob.Int
	history       *knob.Int
	closed        *knob.Int
	check         *knob.Duration
	urls          *knob.List[string]
	drain         *knob.Duration
}

// Knobs declares all knobs of a node with their defaults, to check settings
// without starting one.
func Knobs() *knob.Registry { return newKnobs(1 << 24).registry }

// startKnobs declares the knobs, and gives them their values from the machine, the environment and cfg.
func startKnobs(cfg *config.Config, connsMax int64) (knobs, error) {
	k := newKnobs(connsMax)
	k.queue.Apps = apps.New(k.registry, cfg.AppNames())
	k.followMemory(min(cfg.MachineMemory, cmp.Or(cfg.MemoryLimit, cfg.MachineMemory)))
	if err := tune.FitMemory(k.registry, cfg.MemoryLimit); err != nil {
		return k, err
	}
	if err := tune.SetStart(k.registry, os.Getenv, cfg.LogLevel); err != nil {
		return k, err
	}
	if _, err := k.registry.SetMany(cfg.Knobs, config.KnobSource, ""); err != nil {
		return k, err
	}
	k.started = k.registry.List()
	k.settings, k.fleetSettings = cfg.Shared(k.registry), cfg.FromFleet()
	return k, nil
}

// followMemory raises the defaults that a node with many users would reach before its memory, in bytes, is used up.
func (k knobs) followMemory(memory int64) {
	k.router.FollowMemory(memory)
	k.publish.FollowMemory(memory)
	k.messages.RaiseDefault(memory / 8 &^ (128<<20 - 1))
}

func newKnobs(connsMax int64) knobs {
	r := knob.NewRegistry()
	k := knobs{
		registry: r,
		reactor:  reactor.NewKnobs(r),
		router:   router.NewKnobs(r),
		session:  conn.NewKnobs(r, connsMax),
		queue:    queue.NewKnobs(r),
		publish:  broker.NewKnobs(r),
		fleet:    fleet.NewKnobs(r),
		admin:    admin.NewKnobs(r),
		tap:      tap.NewKnobs(r),
		tls:      tlsconn.NewKnobs(r),
		tune:     tune.NewKnobs(r),
		recorder: recorder.NewKnobs(r),
		inbox:    streams.NewKnobs(r),
		events:   events.NewKnobs(r),
		dispatch: dispatch.NewKnobs(r),
		check:    selfprobe.NewInterval(r),
		urls:     selfprobe.NewURLs(r),
		jobs:     jobs.NewKnobs(r),
		messages: r.Bytes(knob.Spec{Name: "memory.message_bytes_max", Risk: knob.High,
			Help: `Memory limit for the messages in all queues and replay buffers of this node. Beyond this limit, new messages are dropped with the reason "memory".`},
			512<<20, 1<<20, messageSpace),
		history: r.Bytes(knob.Spec{Name: "history.bytes_max", Risk: knob.Low,
			Help: `Memory limit for the message history. The commands "pushctl message" and "pushctl user --since" search this history. The memory is allocated as the history grows, and searches add a sixteenth for their index. A value of 0 turns the history off.`},
			16<<20, 0, history.BytesMax),
		closed: r.Int(knob.Spec{Name: "stats.closed_max", Unit: "connections", Risk: knob.Low, Acts: knob.Restart,
			Help: `Number of closed connections that the node remembers for each close reason. The command "pushctl closed" lists them.`}, 1024, 16, 65536),
		drain: r.Duration(knob.Spec{Name: "drain.window", Risk: knob.Medium,
			Help: "Period over which a node gradually closes its connections when it shuts down. During a drain, this is also how long each client has to disconnect after it is asked to. A node of a fleet drains before it shuts down, and accepts connections for one and a half times this period."}, 5*time.Second, 0, 10*time.Minute),
	}
	policies, inbox := k.router.Policies, k.inbox
	policies.StoreLimit = func() grouppolicy.Limit {
		return grouppolicy.Limit{Messages: inbox.Messages.Get(), Age: inbox.Age.Get()}
	}
	k.inbox.Groups = func() grouppolicy.Limits { return policies.Table().Limits() }
	return k
}

// messageSpace is the address space of messages.
const messageSpace = 64 << 30
