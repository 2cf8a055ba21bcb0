package converge

import (
	"net/netip"
	"os"
	"slices"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/system/durable"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

// spareListener keeps valid the settings that need a listener of some kind, and exposes nothing.
const spareListener = "127.0.0.1:0"

// PostponeListener lets the next start of a new host do without an address that this start could not bind, so that
// the node can receive corrected settings. The other keys stay, because pushd.toml alone may be less strict.
// A host that has served before has its previous settings instead. Do not call it after Run.
func (s *Settings) PostponeListener(failed netip.AddrPort) {
	_, err := os.Stat(s.path(config.SettingsFile))
	if err == nil || s.initial == nil {
		return
	}
	values, _ := configitem.ParseValues(s.applied) // the node has loaded it
	found := false
	for _, key := range []string{"listen", "listen_tls", "listen_proxy", "listen_proxy_tls"} {
		addresses := values.List(key)
		i := slices.Index(config.AddrPorts(addresses), failed)
		if i >= 0 {
			addresses[i] = spareListener
			values[key] = addresses
			found = true
		}
	}
	if !found {
		return
	}
	if err := durable.WriteFile(s.path(config.NextSettingsFile), values.TOML(), 0o600); err != nil {
		s.c.Log.Error("cannot save the settings for the next start", "err", err)
		return
	}
	s.c.Log.Warn("cannot bind a listener of the fleet's settings: start pushd again to run without it", "address", failed)
}
