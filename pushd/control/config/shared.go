package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Shared returns the start settings that all nodes of a fleet should have in common, by flag,
// without secrets. Addresses, files and the knobs that depend on a machine's size are left out, as
// are empty values and knobs at their default. knobs must hold the start values.
func (c *Config) Shared(knobs *knob.Registry) map[string]string {
	set := func(list []string) string { return strings.Join(slices.Sorted(slices.Values(list)), ",") }
	all := map[string]string{"--auth-jwt-audience": set(append(strings.Fields(c.JWT.Audience), c.JWT.Audiences...))}
	for _, k := range keys() {
		if !k.Common {
			continue
		}
		text := k.Value.Text(c)
		if list, isList := k.Value.Typed(c).([]string); isList {
			text = set(list)
		}
		if text != "false" {
			all["--"+k.Flag] = withoutSecrets(text)
		}
	}
	if c.TLSOn() {
		all[pushdapi.SettingTLS] = "on"
	}
	if c.Fleet.NATS != "" {
		all["--nats"] = "external" // each node may list the servers in its own way
	}
	for name := range c.Knobs {
		if k, err := knobs.Get(name); err == nil && k.Value != k.Default && !sizesMachine(name) {
			all["--knob "+name] = k.Value
		}
	}
	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

// FromFleet returns the flags of those settings of Shared whose values the keepers have given.
func (c *Config) FromFleet() (flags []string) {
	for _, k := range keys() {
		if given := c.given(k.Name); k.Common && len(given) > 0 && given[len(given)-1].Source == pushdapi.SourceSettings {
			flags = append(flags, "--"+k.Flag)
		}
	}
	return flags
}

func sizesMachine(knob string) bool {
	return slices.ContainsFunc([]string{"conns.max", "dispatch.weight", "inbox.cache_bytes_max", "memory.", "gc.", "log.", "profile.", "recorder.", "tls.handshake", "accept."},
		func(prefix string) bool { return strings.HasPrefix(knob, prefix) })
}
