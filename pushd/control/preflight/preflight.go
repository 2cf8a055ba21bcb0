// Package preflight decides whether a node can accept a change of knobs or configuration items, before it is committed.
package preflight

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/grouppolicy"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/converge"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/control/listeners"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
	"github.com/pushfleet/pushfleet/pushd/store/shards"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Checker checks changes. Its methods may be called from any goroutine once its fields are set.
type Checker struct {
	Node       *config.Config
	Life       *lifecycle.State
	Items      *distributed.Items
	Listeners  *listeners.Set
	StoreKnobs streams.Knobs
	Alone      func() bool        // the fleet has no other node
	Settings   *converge.Settings // nil if the node does not follow the fleet's settings
	Store      *shards.Store      // nil if the node can have none
	// HasLastRelease reports whether another node runs the release build.Oldest.
	HasLastRelease func() bool
}

// Change checks a change that the keepers are about to commit. limited names the knobs that are set only for some
// nodes or for some time.
func (c *Checker) Change(values map[string]string, limited []string) error {
	if err := c.Items.Preflight(values, time.Now()); err != nil {
		return err
	}
	if err := cmp.Or(c.settings(values), c.challenge(values)); err != nil {
		return err
	}
	values, limited, err := c.withGroupLimits(values, limited)
	if err != nil {
		return err
	}
	return c.knobs(values, limited)
}

// withGroupLimits returns a change in which the item groups stands for its limits, if it changes them.
func (c *Checker) withGroupLimits(values map[string]string, limited []string) (map[string]string, []string, error) {
	content, changes := c.Items.After(configitem.Groups, values)
	if !changes {
		return values, limited, nil
	}
	if content != nil && c.HasLastRelease() {
		return nil, nil, fmt.Errorf("a node runs release %s, which does not apply the item groups: upgrade all nodes first", build.Oldest)
	}
	text, _ := configitem.Decode(configitem.Groups, content) // Items.Preflight has checked the document
	table, _ := grouppolicy.Parse(text)
	values = maps.Clone(values)
	values[streams.GroupsKnob] = string(table.Limits())
	if table.Limits() == c.StoreKnobs.Groups() {
		delete(values, streams.GroupsKnob)
		limited = slices.DeleteFunc(slices.Clone(limited), func(name string) bool { return name == streams.GroupsKnob })
	}
	return values, limited, nil
}

// LocalKnob checks a value that is set on this node only.
func (c *Checker) LocalKnob(name, value string) error {
	var limited []string
	if !c.Alone() {
		limited = []string{name}
	}
	return c.knobs(map[string]string{name: value}, limited)
}

// Warnings describes the effects of a change that an operator may not expect.
func (c *Checker) Warnings(values map[string]string) []string {
	return append(c.Settings.Warnings(c.Items, values), c.Items.CutOffs(values)...)
}

// knobs refuses public URLs and retention limits that are not for the whole fleet, and a limit that would delete too much. If the loss cannot be
// counted in time, the change passes, because the store counts again before it applies the limit.
func (c *Checker) knobs(values map[string]string, limited []string) error {
	for _, name := range limited {
		if name == selfprobe.URLsKnob && !c.Alone() {
			return fmt.Errorf("%s can only be set permanently and for all nodes at once, because any node may be the one that tests the URLs: run pushctl knob set %[1]s VALUE without flags", name)
		}
		if name == streams.GroupsKnob {
			return errors.New("messages_max and age_max of groups can only be changed permanently and for all nodes at once, because they can irreversibly delete messages from the shared store: run pushctl config set groups FILE without flags")
		}
		if c.StoreKnobs.IsRetention(name) {
			return fmt.Errorf("%s can only be set permanently and for all nodes at once, because it can irreversibly delete messages from the shared store: run pushctl knob set %[1]s VALUE without flags", name)
		}
	}
	if c.Store == nil {
		return nil
	}
	return c.Store.Preflight(values)
}

// settings adds the host's listeners to converge.Settings.Check.
func (c *Checker) settings(values map[string]string) error {
	next, err := c.Settings.Check(c.Items, values)
	if next == nil {
		return err
	}
	if err := c.Listeners.Check(next, c.wantedListeners()); err != nil {
		return fmt.Errorf("%w: choose a free port and an IP address that the host has", err)
	}
	return nil
}

// wantedListeners are those of the fleet's current settings. A fault in them must not block a restore or another change.
func (c *Checker) wantedListeners() []*reactor.Listener {
	text := c.Items.Settings.Get()
	if text == nil {
		text, _ = os.ReadFile(c.Node.InitialSettingsPath()) // most nodes have none
	}
	cfg, err := c.Node.FleetSettings.Reload(text)
	if err != nil {
		return nil
	}
	return listeners.Of(&cfg)
}

// challenge delays an ACME challenge until the node can answer it, because CAs limit failed attempts.
func (c *Checker) challenge(values map[string]string) error {
	challenge, changes := c.Items.After(configitem.ACMEChallenge, values)
	if changes && challenge != nil && (!c.Listeners.HasTLS() || c.Life.Phase() == lifecycle.Starting) {
		return errors.New("the node does not listen for TLS yet: see pushctl status")
	}
	return nil
}
