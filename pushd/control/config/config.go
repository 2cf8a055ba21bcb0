// Package config is what does not change while pushd runs: addresses, places,
// keys. It is put together from defaults, a file, the environment and flags,
// in this order, and checked as a whole. What may change is a knob.
package config

import (
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
)

// FileDefault is read when --config is not given; it may be absent.
const FileDefault = "/etc/pushd/pushd.toml"

// Config is the static configuration of one node. Command fills and checks it;
// one made by hand should start from Default.
type Config struct {
	nodeconfig.Settings

	Knobs map[string]string // start values of knobs by name

	MemoryLimit   int64 // bytes that the control group allows, 0 = no limit; measured, not a setting
	MachineMemory int64 // bytes, 0 = unknown; measured too

	FleetSettings FleetSettings

	assignments []settings.Assignment // for Explain

	settings.Sources // of the values, by key; knobs are keys of the form knobs.NAME

	UnknownVariables []string // have the program's prefix, but are not settings
	// MovedTo is the address that a gateway uses in place of the configured one, or "".
	MovedTo string
}

// AddrPorts returns the addresses of a checked list.
func AddrPorts(list []string) []netip.AddrPort {
	out := make([]netip.AddrPort, 0, len(list))
	for _, s := range list {
		if a, err := settings.ParseAddr(s); err == nil {
			out = append(out, a)
		}
	}
	return out
}

// Default returns the configuration without file, environment and flags.
func Default(getenv func(string) string) Config {
	return Config{Settings: settings.Defaults(nodeconfig.Keys(), getenv), Knobs: map[string]string{}, Sources: settings.Sources{}}
}

// keys lists every setting but the knobs, whose names the node knows.
func keys() []settings.Key[Config] {
	return settings.Within(nodeconfig.Keys(), func(c *Config) *nodeconfig.Settings { return &c.Settings })
}

// Command does what the arguments (without the program's name) ask for, except
// serving: serve is true when the node should now be started with cfg,
// otherwise the process ends with exit. Start values of knobs are checked
// against the registry, which gets those of applications; nil = they are not.
func Command(args []string, w settings.World, knobs *knob.Registry) (cfg Config, serve bool, exit int) {
	p := program()
	p.Overlay, p.Trace = (*Config).readFleetSettings, (*Config).trace
	if knobs != nil {
		p.Also = func(c *Config) settings.Problems {
			if apps.Check(c.AppNames()) == nil {
				apps.New(knobs, c.AppNames())
			}
			return c.CheckKnobs(knobs)
		}
	}
	cfg, serve, exit = p.Command(args, w)
	cfg.applyInboxNodes()
	cfg.FleetSettings.Reload = reloader(args, w)
	return cfg, serve, exit
}

func program() *settings.Program[Config] {
	return &settings.Program[Config]{
		Name: "pushd", Typed: "pushfleetd", Usage: "pushfleetd [check-config|sample-config|version] [flags]", Head: helpHead, Tail: helpTail, File: FileDefault,
		Default: Default,
		Sources: func(c *Config) settings.Sources { return c.Sources },
		Unknown: func(c *Config) *[]string { return &c.UnknownVariables },
		Keys:    keys(),
		Pairs:   &settings.Pairs[Config]{Flag: "knob", Table: "knobs", Key: knob.UpgradeName, Map: func(c *Config) map[string]string { return c.Knobs }},
		Check:   (*Config).Check,
		// Upgrades and the builds that inject faults use these.
		OtherVariables: []string{"PUSHD_HANDOVER", "PUSHD_SUPERVISOR", "PUSHD_PLANT", "PUSHD_PLANT_DEATH"},
	}
}
