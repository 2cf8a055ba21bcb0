// Package admin serves what an operator asks a node: the state of all and of
// one connection, knobs, traces, profiles and /metrics. It only serves; the
// node knows.
package admin

import (
	"context"
	"log/slog"
	"sync"

	"github.com/VictoriaMetrics/metrics"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/metrics/prom"
	"github.com/pushfleet/pushfleet/pushd/gateway/retained"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// Source is what a node tells. Its methods are called from many goroutines and
// obey their context. An error that is a *pushdapi.Error with a Status reaches
// the asker as it is.
type Source interface {
	// Sample returns all figures of the node as of now. Totals never go back,
	// except for the part of a loop that is silent.
	Sample(ctx context.Context) (*figures.Sample, error)
	// Top returns the worst connections.
	Top(ctx context.Context, q stats.Query) (pushdapi.Top, error)
	// Conn explains one connection, its cause included, or returns conns.ErrNotFound.
	Conn(ctx context.Context, h push.Handle) (pushdapi.Conn, error)
	// Kick closes one connection or returns conns.ErrNotFound.
	Kick(ctx context.Context, h push.Handle, why push.CloseReason) error
	// Trace calls emit for what happens to a user until ctx is done or emit
	// returns an error. An event without a word in Event is not shown, it only
	// tests whether the asker is still there.
	Trace(ctx context.Context, user string, emit func(pushdapi.TraceEvent) error) error
}

// Config is what an API needs. Source, Figures and Knobs must be there; the rest
// may be missing, then what it feeds is empty.
type Config struct {
	Source  Source
	Figures *figures.Taker // to write samples as /metrics
	Knobs   *knob.Registry
	Closed  *stats.Closed
	Version pushdapi.Version
	// Epoch identifies this start of the node. It stays the same across a live upgrade.
	Epoch string
	// Ready returns why the node should get no new connections, nil if it
	// should. It is called often and must not wait.
	Ready func() error
	// Settings serves /v1/settings; it may be nil.
	Settings func() []pushdapi.Setting
	// VetKnob returns why a knob must not get a value on this node alone; it may be nil.
	VetKnob func(name, value string) error
	Log     *slog.Logger
	// Keeper writes the metrics of a keeper inside; nil for none.
	Keeper func(*prom.Page)
	// Recorder is the memory of the node; nil for none.
	Recorder Recorder
	// Tap mirrors the traffic; nil for none.
	Tap Tap
	// TeeSecretFile is served by /v1/tee/secret; "" unless the node is a joined shadow.
	TeeSecretFile string
	// Resources serves /v1/resources; it may be nil.
	Resources func() pushdapi.Resources
	// Traffic counts the calls of the server API; nil for none.
	Traffic *traffic.Meter
	// GroupSizes calls a function with each group and its number of connections; nil for none.
	GroupSizes func(func(name string, members int64))
	// BySocketID finds a dialect's client or returns conns.ErrNotFound; nil for none.
	BySocketID func(context.Context, string) (push.Handle, error)
	// Watcher watches connections; nil for none.
	Watcher Watcher
	// Upgrade hands the node over to a new program; nil if it cannot. tell hears of
	// each step.
	Upgrade func(by string, tell func(step string)) (pushdapi.UpgradeStep, error)
	// Restart has the node stop and start anew, or with dry says whether it could.
	Restart func(ctx context.Context, by string, dry bool) error
	// Drainer sends clients to other nodes.
	Drainer Drainer
	// Timeline is the node's history of changes.
	Timeline *timeline.Log
	// Store maintains the message store; nil for none.
	Store Store
	// Revocations is the node's record; nil stands for an empty one.
	Revocations *revocation.Record
	// LastValues has the values that a backup includes. It may be nil if no backup is made.
	LastValues *retained.File
	// Wipe removes deleted data from the disks of the fleet. An error is the store's.
	Wipe func(context.Context) (pushdapi.Wiped, error)
	// GrantCheck lets the clients of a check connect; it may be nil.
	GrantCheck func(secret string) error
	// Acknowledge ends incidents in the fleet; it may be nil.
	Acknowledge func(by string, ack pushdapi.Acknowledgement) []pushdapi.Incident
	// ProbeSocket is the path of the host's probe service.
	ProbeSocket string
	// Counters holds the counters of /metrics, which an upgrade transfers. It may be nil.
	Counters *prom.Floor
	// Limits bound the work; the zero value is the defaults.
	Limits Knobs
}

// API answers an operator. Safe for concurrent use.
type API struct {
	c        Config
	requests *metrics.Set // pushd_admin_requests_total and nothing else

	// Each kind of request has its own slots, so that slow requests cannot lock diagnostics out.
	work      limiter // queries
	reserve   limiter // GET /v1/stats while work is full
	changes   limiter
	wipes     limiter
	downloads limiter // recordings and profiles, which last as long as the client takes to read them
	traces    limiter
	watches   limiter

	leaving context.Context // canceled by EndProbes
	leave   context.CancelFunc

	profiling sync.Mutex // held while a profile is timed
	waits     waits
}

// New makes an API over c. It panics without Source or Knobs.
func New(c Config) *API {
	if c.Source == nil || c.Knobs == nil {
		panic("admin: Source and Knobs are required")
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.Timeline == nil {
		c.Timeline = timeline.NewLog(c.Log)
	}
	if c.Closed == nil {
		c.Closed = stats.NewClosed(1)
	}
	if c.Revocations == nil {
		c.Revocations, _ = revocation.Open(revocation.Config{Knobs: revocation.NewKnobs(knob.NewRegistry())}) // it has no file
	}
	if c.Counters == nil {
		c.Counters = new(prom.Floor)
	}
	if c.Ready == nil {
		c.Ready = func() error { return nil }
	}
	if c.Limits == (Knobs{}) {
		c.Limits = NewKnobs(knob.NewRegistry())
	}
	a := &API{c: c, requests: metrics.NewSet(),
		traces: limiter{max: c.Limits.Traces}, watches: limiter{max: c.Limits.Watches}}
	for _, l := range []*limiter{&a.work, &a.reserve, &a.changes, &a.wipes, &a.downloads} {
		l.max = c.Limits.Concurrency
	}
	for _, result := range results {
		a.requests.NewCounter(requestsName(result))
	}
	a.leaving, a.leave = context.WithCancel(context.Background())
	a.waits.obey(c.Knobs, &a.c.Limits)
	return a
}
