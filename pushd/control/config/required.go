package config

import (
	"net/url"
	"slices"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/internal/config/settings"
)

// RequiredItems returns the items that the keepers must supply.
func (c *Config) RequiredItems() []string {
	if c.FleetTLS() && !slices.Contains(c.Keeper.Require, configitem.Certificates) {
		return append(slices.Clone(c.Keeper.Require), configitem.Certificates)
	}
	return c.Keeper.Require
}

// requires reports whether the keepers must give one of the items, so that the node needs no file for it.
func (c *Config) requires(items ...string) bool {
	return slices.ContainsFunc(items, func(item string) bool { return slices.Contains(c.RequiredItems(), item) })
}

func (c *Config) checkRequired(add settings.Adder) {
	for _, name := range c.Keeper.Require {
		if _, err := configitem.Find(name); err != nil {
			add("require_config", "%s", err)
		}
	}
	if len(c.Keeper.Require) > 0 && (c.Keeper.Off() || c.Shadow) {
		add("require_config", "a node with --keeper off or --shadow gets no configuration from keepers: give it files instead")
	}
}

// TLSHosts returns the hosts of the advertised https:// URLs, if the node terminates TLS itself.
func (c *Config) TLSHosts() (hosts []string) {
	for _, text := range c.Advertise {
		if u, err := url.Parse(text); err == nil && c.TLSOn() && (u.Scheme == "https" || u.Scheme == "wss") {
			hosts = append(hosts, u.Hostname())
		}
	}
	return hosts
}
