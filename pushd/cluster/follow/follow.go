// Package follow has a node obey the keepers: it joins internal/config/agent, which
// keeps knobs, deadlines and guards, to what the node knows of itself.
package follow

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/agent"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
)

// Config is what a follower needs.
type Config struct {
	Client   *keeperapi.Client
	Mode     string // for State: pushdapi.FollowEmbedded or FollowKeepers
	Registry *knob.Registry
	Dir      string // of what was last known good
	Log      *slog.Logger

	ID, Epoch, Address, Version string
	Labels                      map[string]string
	Tokens                      agent.Tokens // nil: the node lets nobody in by token
	Peers                       *Peers       // nil: the node has nothing to do with others

	Documents agent.Documents // see agent.Config

	Successor bool // see agent.Config

	// Figures and GuardFigures return the last second's metrics, for lists of nodes and for guards. They must not wait.
	Figures, GuardFigures func() map[string]float64
	// Stats returns the last sample, or nil. It must not wait, and may be nil.
	Stats func() *pushdapi.Stats
	// OnRevert is agent.Config.OnRevert.
	OnRevert func(knobs, why string)
	// Health is the node's state in a word.
	Health func() string
	// Vet, Warn and Lockouts are those of agent.Config.
	Vet      func(values map[string]string, limited []string) error
	Warn     func(values map[string]string) []string
	Lockouts func(changes []knob.Change) []keeperapi.Refusal

	ExhaustedQuota func() float64           // see pushdapi.HealthInput; may be nil
	AddLoad        func(map[string]float64) // adds figures for the keepers; may be nil
}

// Follower is one node's way to the keepers. Make it with New and run it once.
type Follower struct {
	c     Config
	agent *agent.Agent
}

// New puts what the node last held in force. Keepers are asked only by Run.
func New(c Config) (*Follower, error) {
	f := &Follower{c: c}
	var err error
	var peers agent.Peers
	if c.Peers != nil { // not it, which would be a nil inside an interface
		peers = forKeepers{c.Peers}
	}
	f.agent, err = agent.New(agent.Config{
		Client: c.Client, Registry: c.Registry, Dir: c.Dir, Log: c.Log,
		ID: c.ID, Epoch: c.Epoch, Address: c.Address, Version: c.Version, Labels: c.Labels, Tokens: c.Tokens, Peers: peers,
		Figures: c.GuardFigures, Harms: c.harms, Problems: c.problems, Dimension: pushdapi.FigureDimension, OnRevert: c.OnRevert, Vet: c.Vet, Warn: c.Warn, Lockouts: c.Lockouts, Documents: c.Documents, Successor: c.Successor,
		Status: c.status,
	})
	if err != nil {
		return nil, fmt.Errorf("start the session with the keepers: %w", err)
	}
	return f, nil
}

// Run obeys keepers until ctx is done, and then takes leave of them.
func (f *Follower) Run(ctx context.Context) {
	if err := f.agent.Run(ctx); err != nil {
		f.c.Log.Error("cannot run the session with the keepers", "err", err)
	}
}

// MoveTo tells the keepers, and they the other nodes, where this one is reached from
// now on; "" is nowhere. copies is for those that keep the same messages.
func (f *Follower) MoveTo(address, copies string) {
	f.c.Peers.moveTo(address, copies)
	f.agent.Moved()
}

// Announce edits what the other nodes know about this node, and tells them if it has changed.
func (f *Follower) Announce(edit func(*keeperapi.Peer)) {
	p := f.c.Peers
	p.mu.Lock()
	old := p.me
	edit(&p.me)
	changed := p.me != old
	p.mu.Unlock()
	if changed {
		f.agent.Moved()
	}
}

// Session returns the state of the session with the keepers.
func (f *Follower) Session() agent.State { return f.agent.State() }

func (c *Config) status() (health string, figures map[string]float64) {
	figures = load(c.Figures())
	if c.ExhaustedQuota != nil && c.ExhaustedQuota() > 0 {
		figures[pushdapi.LoadExhaustedQuota] = c.ExhaustedQuota()
	}
	if c.AddLoad != nil {
		c.AddLoad(figures)
	}
	return c.Health(), figures
}

// load sums a node up in a few figures, by the names that guards use.
func load(figures map[string]float64) map[string]float64 {
	load := map[string]float64{}
	for name, of := range map[string]string{"conns": "conns", "published.10s": "published.10s", "queued": "queued", "drops.10s": "drops.10s", "cpu": "cpu.10s"} {
		if v, ok := figures[of]; ok {
			load[name] = v
		}
	}
	return load
}

// State is how the node's knobs follow the keepers.
func (f *Follower) State() pushdapi.Follow {
	s := f.agent.State()
	out := pushdapi.Follow{Mode: f.c.Mode, Revision: s.Ack.Applied, Connected: s.Connected, Leader: s.Leader,
		Since: time.Since(s.Since).Seconds()}
	if s.Err != nil && !s.Connected {
		out.Error = s.Err.Error()
	}
	for _, d := range s.Drift {
		out.Drift = append(out.Drift, pushdapi.KnobDrift{Knob: d.Knob, Want: d.Want, Have: d.Have, Reason: d.Reason})
	}
	return out
}

// How long a start is held up for the keepers: the one inside is about to
// answer, others may be dead.
const (
	awaitInside  = 10 * time.Second
	awaitKeepers = time.Second
)

// Await returns when the keepers have answered, or are silent for a while.
func (f *Follower) Await(ctx context.Context) {
	most := awaitKeepers
	if f.c.Mode == pushdapi.FollowEmbedded {
		most = awaitInside
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for !f.agent.State().Connected {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (c *Config) harms() []keeperapi.Harm {
	if c.Stats == nil || c.Stats() == nil {
		return nil
	}
	return c.Stats().Harms
}

func (c *Config) problems() []keeperapi.Problem {
	if c.Stats == nil || c.Stats() == nil {
		return nil
	}
	return canary.ProblemsOf(c.Stats())
}
