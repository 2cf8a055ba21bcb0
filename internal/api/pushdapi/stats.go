package pushdapi

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/metrics/counter"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/internal/security/certstate"
)

// Stats is one node at a glance. Rates are per second, times in seconds, sizes
// in bytes.
type Stats struct {
	Node          string      `json:"node"`
	Version       string      `json:"version"`
	At            time.Time   `json:"at"`
	UptimeSeconds float64     `json:"uptime_seconds"`
	State         string      `json:"state"`                   // serving, draining
	Problems      []Problem   `json:"problems,omitempty"`      // the most serious first
	Clients       []string    `json:"clients,omitempty"`       // addresses that clients connect to
	ClientsTLS    []string    `json:"clients_tls,omitempty"`   // those of them that speak TLS
	ClientsProxy  []string    `json:"clients_proxy,omitempty"` // those of them that expect a PROXY header
	KnobRevision  uint64      `json:"knob_revision"`           // changes on this node since its start
	KnobsChanged  int         `json:"knobs_changed"`           // knobs that are not as the node started with
	Follow        Follow      `json:"follow"`
	Auth          Auth        `json:"auth"`
	TLS           *TLS        `json:"tls,omitempty"` // nil: no client speaks it to the node
	Connections   Connections `json:"connections"`
	Users         int64       `json:"users"`
	Groups        int64       `json:"groups"`
	Published     Windows     `json:"published"` // messages accepted by the API, per second
	Delivered     Windows     `json:"delivered"` // frames written to sockets, per second
	BytesOut      Windows     `json:"bytes_out"`
	Received      Windows     `json:"received"` // client messages, per second
	Totals        Totals      `json:"totals"`
	// Latency is from the API of any node having read a message to the socket having it, over the
	// last 10 to 20 s, without the time for which the client was offline. LocalLatency is the part that was spent
	// on this node; see OwnLatency.
	Latency      Quantiles         `json:"latency"`
	LocalLatency *Quantiles        `json:"local_latency,omitempty"`
	Delay        *Delay            `json:"delay,omitempty"` // nil if no message has arrived late in the last 10 s
	Queued       Queued            `json:"queued"`
	Dropped      Windows           `json:"dropped"`
	DroppedBy    map[string]uint64 `json:"dropped_by"`
	Closed       Windows           `json:"closed"`
	ClosedBy     map[string]uint64 `json:"closed_by"`
	Process      Process           `json:"process"`
	Memory       Memory            `json:"memory"`
	Loops        []Loop            `json:"loops"`
	SilentLoop   []int             `json:"silent_loops,omitempty"` // did not answer in time; not in the sums
	Engine       *Engine           `json:"engine,omitempty"`       // nil while the node has nothing to do with others
	Inbox        *Inbox            `json:"inbox,omitempty"`        // nil while nobody keeps stored messages
	Links        []Link            `json:"links,omitempty"`        // to the other nodes of the fleet
	Partitions   *Partitions       `json:"partitions,omitempty"`   // nil on a node without peers
	Events       *Events           `json:"events,omitempty"`       // nil without --events-url
	Apps         []App             `json:"apps,omitempty"`
	Tap          *Tap              `json:"tap,omitempty"`        // nil from a program without
	Shadow       bool              `json:"shadow,omitempty"`     // takes the clients of a tee only
	ShadowCut    map[string]uint64 `json:"shadow_cut,omitempty"` // what a shadow did not let out, by where to
	// Checked is set if the node has evaluated the health rules, so that Problems is complete.
	Checked bool `json:"checked,omitempty"`
	// Settings are the start settings that the nodes of a fleet should have in common, by flag.
	Settings       map[string]string       `json:"settings,omitempty"`
	FleetSettings  []string                `json:"fleet_settings,omitempty"`  // those that the keepers have given
	Certificates   []certstate.Certificate `json:"certificates,omitempty"`    // other than those in TLS
	ProcessSeconds float64                 `json:"process_seconds,omitempty"` // since the last start or upgrade
	DrainedSeconds float64                 `json:"drained_seconds,omitempty"` // since pushctl drain; 0 without a drain
	ClosingSeconds float64                 `json:"closing_seconds,omitempty"` // since a stopping process began to close its loops and its store
	StoreDisk      *StoreDisk              `json:"store_disk,omitempty"`      // nil on a node without a replica
	// StaleSeconds is the age of Engine and Inbox while the NATS server is too busy with its disk to answer; otherwise 0.
	StaleSeconds float64 `json:"stale_seconds,omitempty"`
	// Figures are the node's levels, and its rates over 1, 10 and 100 s, by the
	// names that guards use; nil from a node of the first release.
	Figures map[string]float64 `json:"figures,omitempty"`

	Checks      []ListenerCheck `json:"checks,omitempty"`
	Neighbor    *Neighbor       `json:"neighbor,omitempty"` // nil unless it has problems
	PacketLoss  PacketLoss      `json:"packet_loss,omitzero"`
	Outcomes    []Outcome       `json:"outcomes,omitempty"`
	Crashes     int             `json:"crashes,omitempty"` // starts after an unclean stop, in the last 15 minutes
	MemoryLimit MemoryLimit     `json:"memory_limit,omitzero"`
	HealthInput `json:"-"`

	// StreamBusyPercent is the share of time, decayed over 10 s, in which the busiest open publish stream does not
	// read, because the node is publishing its earlier lines.
	StreamBusyPercent float64 `json:"stream_busy_percent,omitempty"`

	// DedupShortSeconds is the age at which a message ID was forgotten, if the table of IDs has overflowed during the
	// last dedup.window.
	DedupShortSeconds float64 `json:"dedup_short_seconds,omitempty"`

	// Revocations is the number of entries in the node's record of revocations.
	Revocations int64 `json:"revocations,omitempty"`

	// PastConnections repeats the connections in Series, with a count for every 10 s of the last minutes. The
	// newest count is last. The key is an application, or "" for the node.
	PastConnections map[string][]int64 `json:"past_connections,omitempty"`

	Series []Series `json:"series,omitempty"` // since the last start or upgrade, and for at most 10 minutes

	Backup BackupAge `json:"backup,omitzero"`

	Impact *Impact `json:"impact,omitempty"` // of the whole fleet; nil before the first assessment
	// Fleet says whether the node is set up to exchange messages with other nodes: FleetOn or FleetOff.
	Fleet string `json:"fleet,omitempty"`

	PublishWaiting int64 `json:"publish_waiting,omitempty"` // requests that wait for a publish budget

	UnknownVariables []string `json:"unknown_variables,omitempty"` // begin with PUSHD_, but are not settings; at most 32
	Service          *Service `json:"service,omitempty"`           // of all applications

	Logins    *Logins `json:"logins,omitempty"`
	GroupsMax int64   `json:"groups_max,omitempty"` // the knob groups.max

	Work teewire.Work `json:"work,omitzero"` // for the comparison of a shadow with production
}

// The values of Stats.Fleet.
const (
	FleetOn  = "on"
	FleetOff = "off"
)

// BackEnds returns the event queues of the node and of its applications.
func (s *Stats) BackEnds() (all []*Events) {
	if s.Events != nil {
		all = append(all, s.Events)
	}
	for i := range s.Apps {
		for _, e := range []*Events{s.Apps[i].Events, s.Apps[i].Webhooks} {
			if e != nil {
				all = append(all, e)
			}
		}
	}
	return all
}

// Inbox is what a node does with stored messages; totals are since its start.
type Inbox struct {
	Ready      bool   `json:"ready"`   // the store answers
	Waiting    int64  `json:"waiting"` // messages on their way to it
	Stored     uint64 `json:"stored" record:"inbox.stored" metric:"pushd_inbox_stored_total" help:"Messages that this node has stored."`
	Duplicates uint64 `json:"duplicates" metric:"pushd_inbox_duplicates_total" help:"Messages that the store recognized as duplicates."`
	Refused    uint64 `json:"refused" record:"inbox.refused" metric:"pushd_inbox_refused_total" help:"Messages that the store refused or did not confirm."`
	Read       uint64 `json:"read" metric:"pushd_inbox_read_total" help:"Stored messages read for users who were offline or behind."`
	Dropped    uint64 `json:"dropped" record:"inbox.dropped" metric:"pushd_inbox_dropped_total" help:"Stored messages that a user missed because of a retention limit."`
	Parked     uint64 `json:"parked" record:"inbox.parked" metric:"pushd_inbox_parked_total" help:"Stored messages that are no longer delivered, after inbox.tries_max deliveries without an acknowledgement."`

	Paced uint64 `json:"paced,omitempty" help:"Writes that were admitted at a limited rate, because the heap was nearly full."`

	// ReadWaitSeconds is the age of the oldest unanswered request for stored messages, in any shard.
	ReadWaitSeconds float64 `json:"read_wait_seconds,omitempty"`

	// With several shards, the totals are those of all shards. The other fields describe Shard, which is that of
	// the node's replica; "" is the main shard.
	Shard  string        `json:"shard,omitempty"`
	Shards []ShardAccess `json:"shards,omitempty"`

	DroppedBy map[string]uint64 `json:"dropped_by,omitempty"` // by the bound that they were over
	Stores    []Store           `json:"stores,omitempty"`     // the nodes with --inbox that this one knows of
	Retention *Retention        `json:"retention,omitempty"`  // nil until the store has answered
	Forwarder string            `json:"forwarder,omitempty"`  // the store node that sends this node its messages; empty while this node reads all
	State     *StoreState       `json:"state,omitempty"`      // nil while no leader answers
	Write     Quantiles         `json:"write,omitzero"`       // of this node's writes in the last 10 to 20 s

	// Of this node's writes: begun and ended per second, and the mean and most that were Waiting.
	In    Windows `json:"in,omitzero"`
	Out   Windows `json:"out,omitzero"`
	Level Windows `json:"level,omitzero"`
	Peak  Windows `json:"peak,omitzero"`
}

// InboxCounters are the counters in Inbox.
var InboxCounters = counter.Of[Inbox]()

// ShardAccess is a node's access to one shard of the store; see Inbox.
type ShardAccess struct {
	Name      string `json:"name"`
	Ready     bool   `json:"ready"`
	Forwarder string `json:"forwarder,omitempty"`
}

// Retention holds the limits that the store enforces, whatever a node's knobs say.
type Retention struct {
	Messages   int64   `json:"messages_max"` // per user or group
	AgeSeconds float64 `json:"age_max_seconds"`
	Bytes      int64   `json:"bytes_max"`
	Raising    bool    `json:"raising,omitempty"` // the node's knobs or policies have higher limits, which the store is about to get
}

// Store is a node that keeps stored messages.
type Store struct {
	Node   string `json:"node"`
	Copies int    `json:"copies"`           // its --inbox
	Brings bool   `json:"brings,omitempty"` // what it has kept alone is not with the other two yet
}

// Why stored messages are missed: inbox.messages_max, inbox.user_bytes_max, inbox.age_max, inbox.bytes_max.
const (
	InboxMessages = "messages"
	InboxBytes    = "bytes"
	InboxAge      = "age"
	InboxDisk     = "disk"
)

// Link is the queue of what goes to another node: messages, questions and answers.
type Link struct {
	Node        string  `json:"node"`
	Silent      bool    `json:"silent,omitempty"` // it does not respond directly; without Via, nothing is queued for it
	Via         string  `json:"via,omitempty"`    // the third node that carries the messages of a silent link
	Queued      int64   `json:"queued"`           // what it has not acknowledged
	Bytes       int64   `json:"bytes"`
	WaitSeconds float64 `json:"wait_seconds"` // of the oldest
	In          Windows `json:"in"`           // queued per second
	Out         Windows `json:"out"`          // acknowledged per second
	Level       Windows `json:"level"`        // mean queued
	Peak        Windows `json:"peak"`         // most queued
	Sent        uint64  `json:"sent"`         // acknowledged since the start
	Received    uint64  `json:"received"`
	Again       uint64  `json:"again"` // frames sent more than once
	Lost        uint64  `json:"lost"`  // given up, as the node was silent: it may have some of it
}

// Carries reports whether messages reach the node, directly or through a third node.
func (l *Link) Carries() bool { return !l.Silent || l.Via != "" }

// Partitions is a node's part in routing, as the owner of users and groups.
type Partitions struct {
	Total   int    `json:"total"`   // in the fleet
	Owned   int    `json:"owned"`   // by this node
	Standby int    `json:"standby"` // owned in place of a node that is down, stopping or being upgraded
	Moving  int    `json:"moving"`  // this node holds its messages for these back until the move ends
	Flooded int    `json:"flooded"` // owned, but their messages also go to nodes without a receiver
	Names   int    `json:"names"`   // users and groups with a subscriber that this node owns
	Routed  uint64 `json:"routed"`  // messages that this node has sent out as their owner
	Losses  uint64 `json:"losses"`  // times that this node's clients were sent gaps for a failure between nodes

	ResendBytes    int    `json:"resend_bytes"`     // of messages that were published here and are not confirmed yet
	ResendBytesMax int    `json:"resend_bytes_max"` // beyond this, publishers wait
	Resent         uint64 `json:"resent"`           // messages that were sent again after a failure
	Markers        int    `json:"markers"`          // users, groups and partitions whose gap waits for an unreachable node

	HeldLogs  int  `json:"held_logs"`  // replay logs and positions that this node holds as the standby of other nodes
	HeldBytes int  `json:"held_bytes"` // their size
	NoStandby bool `json:"no_standby"` // no other node can hold this node's replay logs
	// CopyingLogs says that this node has replay logs to give to a standby, or to copy as one.
	CopyingLogs bool `json:"copying_logs"`
}

// Events is the queue of what the back end is to be told; totals are since the start.
type Events struct {
	To          string            `json:"to"`     // URL, without its password
	Queued      int64             `json:"queued"` // events that it has not taken
	Bytes       int64             `json:"bytes"`
	WaitSeconds float64           `json:"wait_seconds"` // of the oldest
	In          Windows           `json:"in"`           // queued per second
	Out         Windows           `json:"out"`          // taken or dropped per second
	Level       Windows           `json:"level"`        // mean queued
	Peak        Windows           `json:"peak"`         // most queued
	Sent        uint64            `json:"sent"`
	Retries     uint64            `json:"retries"`           // requests sent again
	Busy        uint64            `json:"busy"`              // messages of clients refused, as the queue was full
	DroppedBy   map[string]uint64 `json:"dropped_by"`        // by reason: full, refused, gone
	Failing     string            `json:"failing,omitempty"` // why it has not taken the last request
	Gone        bool              `json:"gone,omitempty"`    // it wants no more
}

// Engine is what leads to other nodes, and keeps stored messages.
type Engine struct {
	StoreDamaged  uint64 `json:"store_damaged,omitempty"` // copies of streams that failed their checksums
	Address       string `json:"address,omitempty"`       // where other nodes reach this one
	Peers         int    `json:"peers"`                   // other nodes that are known
	Connections   int    `json:"connections"`
	PendingBytes  int64  `json:"pending_bytes"`       // that they have not taken yet
	SlowConsumers int64  `json:"slow_consumers"`      // connections cut since they took too little
	StoreBytes    int64  `json:"store_bytes"`         // stored messages on disk
	StoreMax      int64  `json:"store_max,omitempty"` // none where 0
}

// Auth says how clients prove who they are.
type Auth struct {
	Mode       string   `json:"mode"`                  // none or jwt
	SecretFile string   `json:"secret_file,omitempty"` // of HS256, on the node's machine
	Audience   string   `json:"audience,omitempty"`    // that a token's aud must hold
	Issuer     string   `json:"issuer,omitempty"`      // that its iss must be
	Keys       int      `json:"keys"`                  // in force
	Failing    []string `json:"failing,omitempty"`     // files and URLs of keys that could not be read last, and why; their old keys stay in force
	// ProxiedSeconds is the time since the mode none last refused a client that came through a proxy; 0 for never.
	ProxiedSeconds float64 `json:"proxied_seconds,omitempty"`
	// WithoutIAT counts the accepted client tokens that lacked the claim iat. It returns to 0 once the issuers add it.
	WithoutIAT uint64 `json:"without_iat,omitempty"`
}

// TLS tells of handshakes with clients.
type TLS struct {
	Handshakes Windows           `json:"handshakes"`        // that succeeded, per second
	ByVersion  map[string]uint64 `json:"by_version"`        // since the start: 1.2, 1.3
	Resumed    uint64            `json:"resumed"`           // of them, by a session ticket
	FailedBy   map[string]uint64 `json:"failed_by"`         // by reason
	Waiting    int64             `json:"waiting"`           // clients in line
	Wait       Quantiles         `json:"wait"`              // in line and for a processor, since the start
	Expires    time.Time         `json:"expires"`           // of the certificate that ends first
	Failing    string            `json:"failing,omitempty"` // why new files of certificates are not in use

	LastQuarter time.Time `json:"last_quarter,omitzero"` // when the first certificate has a quarter of its lifetime left
}

// Connections counts open connections.
type Connections struct {
	Total       int64            `json:"total"`
	ByProto     map[string]int64 `json:"by_proto"`
	Handshaking int64            `json:"handshaking"`
	Max         int64            `json:"max"`
	Sampled     int64            `json:"sampled"`  // in the sample of the tap
	Accepted    Windows          `json:"accepted"` // per second
}

// Quantiles are in seconds.
type Quantiles struct {
	P50  float64 `json:"p50"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

// Queued sums the outbound queues.
type Queued struct {
	Messages      int64   `json:"messages"`
	Bytes         int64   `json:"bytes"`
	Level         Windows `json:"level"` // decayed mean of messages queued
	OldestSeconds float64 `json:"oldest_seconds"`
	Conns         int64   `json:"conns"`     // with a queue
	OverSoft      int64   `json:"over_soft"` // above queue.soft_percent of the limit
	OverHard      int64   `json:"over_hard"` // at the limit
	Late          int64   `json:"late"`      // whose client reads or acknowledges over 1 s late, with a queue or without

	// Estimated connections in the last 10 to 20 s:
	Dropping  int64 `json:"dropping,omitempty"`  // whose queue dropped messages
	Abandoned int64 `json:"abandoned,omitempty"` // that closed with messages queued
	Delayed   int64 `json:"delayed,omitempty"`   // that were written a message which had waited over 1 s on this node

	// Of the Late connections:
	LateSeconds  float64 `json:"late_seconds,omitempty"`  // the longest delay; unlike OldestSeconds, it includes silent clients
	LateRate     float64 `json:"late_rate,omitempty"`     // messages written per second; their part of Stats.Delivered.S10
	UnackedBytes int64   `json:"unacked_bytes,omitempty"` // in the kernel and the network
}

// Process is the node's own use of the machine.
type Process struct {
	CPUUserSeconds   float64 `json:"cpu_user_seconds"`
	CPUSystemSeconds float64 `json:"cpu_system_seconds"`
	CPUPercent       float64 `json:"cpu_percent"`          // of one core, over the last 10 s
	GCPercent        float64 `json:"gc_percent"`           // of the process's CPU, since start
	GCPercent10      float64 `json:"gc_percent_10s"`       // of the process's CPU, over the last 10 to 20 s
	GCCycles         uint64  `json:"gc_cycles"`            // since start
	GCPaused         int64   `json:"gc_paused_ns"`         // in all of these cycles
	GCLast           int64   `json:"gc_last_ns"`           // end of the last one, since 1970; 0 without any
	GCPauseP99       float64 `json:"gc_pause_p99_seconds"` // over the last 10 to 20 s, 0 without a pause
	GCHeld           bool    `json:"gc_held"`              // back, while much waits: gc.hold_while_backlog
	SchedP99         float64 `json:"sched_p99_seconds"`    // of goroutines that waited for a processor, over the last 10 to 20 s
	// Standstill is time in which the process did not run though it had to:
	// stopped, or without a processor. What came in then waited unseen.
	StandstillSeconds float64 `json:"standstill_seconds"`     // since start
	StandstillMax     float64 `json:"standstill_max_seconds"` // the longest of the last 10 to 20 s
	StandstillPercent float64 `json:"standstill_percent_10s"` // of the last 10 to 20 s
	Goroutines        int     `json:"goroutines"`
	LogLinesLost      uint64  `json:"log_lines_lost,omitempty"` // since this process started
	VoluntarySwitch   uint64  `json:"voluntary_switches"`
	FDs               int64   `json:"fds"`
	FDMax             int64   `json:"fd_max"`
	ListenOverflows   uint64  `json:"listen_overflows"` // connections that the node's full listen queues lost
}

// Memory says where it is.
type Memory struct {
	PSSBytes        int64 `json:"pss_bytes"`
	OwnBytes        int64 `json:"own_bytes"` // of PSS, without pages of files, which processes of one program share; 0: not known
	RSSBytes        int64 `json:"rss_bytes"`
	HeapBytes       int64 `json:"heap_bytes"`
	SlabBytes       int64 `json:"slab_bytes"`    // off-heap records and columns in use
	MessageBytes    int64 `json:"message_bytes"` // bodies held by queues and replay rings
	MessageBytesMax int64 `json:"message_bytes_max"`
	PerConnBytes    int64 `json:"per_conn_bytes"` // PSS / connections
}

// Loop is one event loop.
type Loop struct {
	Loop      int     `json:"loop"`
	Conns     int64   `json:"conns"`
	Delivered Windows `json:"delivered"`
	Queued    int64   `json:"queued"`
	Inbox     int64   `json:"inbox"`
	TurnP99   float64 `json:"turn_p99_seconds"`
}

// QuantilesOf are those of a histogram in seconds.
func QuantilesOf(l *hist.Log) Quantiles {
	f := func(q float64) float64 { return float64(l.Quantile(q)) / 1e9 }
	return Quantiles{P50: f(0.5), P99: f(0.99), P999: f(0.999), Max: f(1)}
}
