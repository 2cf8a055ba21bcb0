package config

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// The copies of the item "settings" in the state directory.
const (
	SettingsFile     = "settings.toml"      // the version with which the node last started to serve
	NextSettingsFile = "settings.next.toml" // a version for one attempt to start
)

// settingsSource is the source of the values from that item.
const settingsSource = "pushctl config get settings"

// FleetSettings is the item "settings". It overrides the file, but not the environment or flags.
type FleetSettings struct {
	Text []byte
	// Reload loads the configuration again with another text. It is nil unless Command has made the Config.
	Reload func(text []byte) (Config, error)
}

// InitialSettingsPath is where pushctl init or join has left the settings for the time until the keepers send
// them; "" on other hosts.
func (c *Config) InitialSettingsPath() string {
	if c.Keeper.IdentityDir == "" {
		return ""
	}
	return identity.Dir(c.Keeper.IdentityDir).Path(identity.SettingsFile)
}

// readFleetSettings implements settings.Program.Overlay.
func (c *Config) readFleetSettings(readFile func(string) ([]byte, error)) (text []byte, source string) {
	if c.Keeper.Off() || c.Shadow {
		return nil, ""
	}
	for _, path := range []string{filepath.Join(c.StateDir, NextSettingsFile), filepath.Join(c.StateDir, SettingsFile), c.InitialSettingsPath()} {
		text, err := readFile(path)
		if err == nil { // a node that cannot read its state directory fails later, with better advice
			c.FleetSettings.Text = text
			return text, settingsSource
		}
	}
	return nil, ""
}

func reloader(args []string, w settings.World) func([]byte) (Config, error) {
	return func(text []byte) (Config, error) {
		p := program()
		p.Trace = (*Config).trace
		p.Overlay = func(*Config, func(string) ([]byte, error)) ([]byte, string) { return text, settingsSource }
		return p.Load(args, w.Getenv, w.ReadFile)
	}
}

// SameFleetSettings reports whether two configurations agree in all keys that the item can set.
func (c *Config) SameFleetSettings(other *Config) bool {
	return !slices.ContainsFunc(keys(), func(k settings.Key[Config]) bool { return k.Live && k.Value.Text(c) != k.Value.Text(other) })
}

// Overridden describes the keys in which two versions of the item differ, but which a variable or flag sets.
func (c *Config) Overridden(before, after []byte) (all []string) {
	old, _ := configitem.ParseValues(before) // the keepers store only valid documents
	next, _ := configitem.ParseValues(after)
	for _, key := range nodeconfig.LiveKeys() {
		given := c.given(key)
		if len(given) == 0 || reflect.DeepEqual(old[key], next[key]) {
			continue
		}
		strongest := given[len(given)-1]
		if strongest.Source == pushdapi.SourceVariable || strongest.Source == pushdapi.SourceFlag {
			all = append(all, fmt.Sprintf("the change of %s has no effect, because %s overrides it: see pushctl knob explain %[1]s", key, strongest.Where))
		}
	}
	return all
}

// CountOverridden returns to how many keys of the item a variable or flag gives another value.
func (c *Config) CountOverridden() (count int) {
	for _, key := range nodeconfig.LiveKeys() {
		given := c.given(key)
		if !slices.ContainsFunc(given, func(v pushdapi.SettingValue) bool { return v.Source == pushdapi.SourceSettings }) {
			continue
		}
		strongest := given[len(given)-1].Source
		entriesOf := func(source string) (entries []string) { // a flag can be repeated
			for _, v := range given {
				if v.Source == source {
					entries = append(entries, textlist.Split(v.Value)...)
				}
			}
			return slices.Sorted(slices.Values(entries))
		}
		if !slices.Equal(entriesOf(pushdapi.SourceSettings), entriesOf(strongest)) {
			count++
		}
	}
	return count
}

// OwnSettings returns the values that a host from pushctl init or join has for the item's keys without the item,
// except for defaults. A joining host copies them.
func (c *Config) OwnSettings() string {
	if c.Keeper.IdentityDir == "" || c.FleetSettings.Reload == nil {
		return ""
	}
	own, _ := c.FleetSettings.Reload(nil) // the values are set even if they are valid only with the item
	values := configitem.Values{}
	for _, k := range keys() {
		if k.Name == "listen" || k.Live && own.Sources[k.Name] != "" {
			values[k.Name] = k.Value.Typed(&own)
		}
	}
	return string(values.TOML())
}

// FleetTLS reports whether the fleet's settings turn TLS on, and the node has no certificate files.
func (c *Config) FleetTLS() bool {
	return c.TLSOn() && len(c.TLS.Certs) == 0 && (c.Sources["listen_tls"] == settingsSource || c.Sources["listen_proxy_tls"] == settingsSource)
}

// KeepsOwnTLSListeners reports whether next has all addresses of listen_tls that do not come from the item "settings".
func (c *Config) KeepsOwnTLSListeners(next *Config) bool {
	closed := func(a netip.AddrPort) bool { return !slices.Contains(AddrPorts(next.ListenTLS), a) }
	return c.Sources["listen_tls"] == settingsSource || !slices.ContainsFunc(AddrPorts(c.ListenTLS), closed)
}

// ServesPlaintext reports whether clients on other machines can connect without TLS.
func (c *Config) ServesPlaintext() bool {
	return slices.ContainsFunc(AddrPorts(slices.Concat(c.Listen, c.ListenProxy)), func(a netip.AddrPort) bool { return !a.Addr().IsLoopback() })
}
