// Package knobs lets your own program get its runtime settings from the keepers of a pushfleet gateway. Operators
// then change them with pushctl knob, with rollouts, guards and a history.
//
// Declare each setting as a field with tags, call [Bind], and run [Knobs.Run] in a goroutine. The tags are knob (the
// name), default, min, max, unit, values (of an [Enum]), risk and help.
//
// # Guarantees
//
//   - Get is one atomic load. It never waits for the keepers, and never returns a value outside the declared range.
//   - While no keeper is reachable, the current values stay. With Options.Dir, they also survive a restart.
//   - The program itself undoes a change when its guard fails or its time has passed, even without the keepers.
package knobs

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/agent"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// The handles. Get returns the value in force, by one atomic load: an int64, a time.Duration, a float64, a
// bool, or the index of a word among the tag values.
type (
	Int      = knob.Int
	Duration = knob.Duration
	Float    = knob.Float
	Bool     = knob.Bool
	Enum     = knob.Enum
)

// Options say whom to obey, and as who. Keepers and ID must be given.
type Options struct {
	Keepers []string    // HOST:PORT, or the path of a socket
	Token   string      // if they ask for one
	TLS     *tls.Config // for certificates of your own

	ID     string            // of this process in the fleet
	Labels map[string]string // by which values are set for some: --on app=shop
	Start  map[string]string // values in place of the tags' defaults, by name
	Dir    string            // for the last known good, which the next start begins with; "" keeps none

	// Figures are what guards may ask for, by name. It is called often, from several goroutines.
	Figures func() map[string]float64
	// OnChange is called for each knob that changes while Run runs, and must not block.
	OnChange func(now Value, old string)
	Log      *slog.Logger // nil: silent
}

// Value is a knob as it is in force.
type Value struct {
	Name   string
	Text   string // as pushctl shows it
	Source string // where it comes from, for people
}

// Knobs are those of one struct.
type Knobs struct {
	registry *knob.Registry
	agent    *agent.Agent
	keepers  *keeperapi.Client
}

// Bind puts a handle into each field of a struct that has a tag knob. When it returns the last known good
// is in force, whether or not a keeper answers.
func Bind(settings any, o Options) (*Knobs, error) {
	if len(o.Keepers) == 0 {
		return nil, errors.New("knobs: set at least one keeper in Options.Keepers")
	}
	k := &Knobs{registry: knob.NewRegistry(), keepers: keeperapi.NewClient(o.Keepers, keeperapi.ClientOptions{Token: o.Token, TLS: o.TLS})}
	err := knob.Bind(k.registry, settings)
	if err == nil {
		_, err = k.registry.SetMany(o.Start, "config", "")
	}
	if err != nil {
		return nil, err
	}
	k.agent, err = agent.New(agent.Config{Client: k.keepers, Registry: k.registry, ID: o.ID, Epoch: rand.Text(), Labels: o.Labels, Dir: o.Dir, Log: o.Log,
		Figures: o.Figures, OnChange: func(changes []knob.Change) {
			for _, c := range changes {
				if now, err := k.registry.Get(c.Name); err == nil && o.OnChange != nil {
					o.OnChange(Value{c.Name, c.New, now.Source}, c.Old)
				}
			}
		}})
	if err != nil {
		return nil, err
	}
	return k, nil
}

// Run obeys until ctx ends. Call it once.
func (k *Knobs) Run(ctx context.Context) error {
	defer k.keepers.Close()
	return k.agent.Run(ctx)
}

// Values returns all knobs, by name.
func (k *Knobs) Values() (all []Value) {
	for _, s := range k.registry.List() {
		all = append(all, Value{s.Name, s.Value, s.Source})
	}
	return all
}
