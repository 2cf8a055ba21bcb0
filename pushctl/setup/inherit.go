package setup

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
)

// inherit adds the settings of another host to a new pushd.toml, unless the fleet's settings override them.
func inherit(generated, hostSettings string, fleet configitem.Values) string {
	other, err := configitem.ParseValues([]byte(hostSettings))
	if err != nil || len(other) == 0 {
		return generated
	}
	shared := configitem.Values{}
	shareSettings(shared, other)
	maps.DeleteFunc(shared, func(key string, _ any) bool { return fleet[key] != nil })
	values, _ := configitem.ParseValues([]byte(generated)) // nodeConfig writes valid TOML
	before := values.TOML()
	maps.Copy(values, shared)
	if len(values.List("listen_tls"))+len(values.List("listen_proxy_tls")) > 0 {
		values["require_config"] = append(values.List("require_config"), configitem.Certificates)
	}
	if bytes.Equal(before, values.TOML()) {
		return generated
	}
	return configHead + settingsNote + string(values.TOML())
}

// shareSettings adds the values of a host's file that all hosts can use, unless the fleet has its own.
func shareSettings(values, local configitem.Values) {
	ownAddress := func(address string) bool {
		a, err := netip.ParseAddrPort(address)
		return err == nil && a.Addr().IsGlobalUnicast()
	}
	for _, key := range nodeconfig.LiveKeys() {
		if values[key] == nil && local[key] != nil && !slices.ContainsFunc(local.List(key), ownAddress) {
			values[key] = local[key]
		}
	}
	if values["listen"] == nil && local["listen"] == nil { // a joining host's file has a public listener
		values["listen"] = []string{configitem.LoopbackClients}
	}
}
