package converge

import (
	"errors"

	"github.com/pushfleet/pushfleet/internal/config/configitem"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/distributed"
)

// Check refuses a change of items after which the node could not start, or could not get or use a certificate. It
// returns the node's configuration after the change, or nil if the change cannot affect it. s may be nil.
func (s *Settings) Check(items *distributed.Items, values map[string]string) (*config.Config, error) {
	text, newSettings := items.After(configitem.Settings, values)
	acme, newACME := items.After(configitem.ACME, values)
	if s == nil || !newSettings && !newACME {
		return nil, nil
	}
	now := s.c.Node
	next, err := now.FleetSettings.Reload(text)
	certificates, _ := items.After(configitem.Certificates, values)
	switch {
	case err != nil:
		return nil, err
	case acme != nil && newSettings && !next.TLSOn(): // the item acme may come first
		return nil, errors.New("the item acme needs a TLS listener: keep listen_tls in the item settings, for example with --merge")
	case next.FleetTLS() && !now.FleetTLS() && acme == nil && certificates == nil:
		return nil, errors.New("the node has no certificate for a TLS listener: run pushctl domain add or pushctl config set certificates first")
	case acme != nil && newACME && !now.KeepsOwnTLSListeners(&next):
		return nil, errors.New("the domain would close a TLS listener of the node's own configuration: put listen_tls into the item settings first, with port 443")
	}
	return &next, nil
}

// Warnings describes the clients that a change of the item "settings" would cut off or expose, and the keys that would
// have no effect. s may be nil.
func (s *Settings) Warnings(items *distributed.Items, values map[string]string) (all []string) {
	text, newSettings := items.After(configitem.Settings, values)
	acme, _ := items.After(configitem.ACME, values)
	firstDomain := acme != nil && items.Domains.Get() == nil
	if s == nil || !newSettings && !firstDomain {
		return nil
	}
	next, err := s.c.Node.FleetSettings.Reload(text)
	if err != nil { // Check reports it
		return nil
	}
	if newSettings {
		all = append(s.c.Node.CutOffs(&next), next.Overridden(items.Settings.Get(), text)...)
	}
	if (firstDomain || next.TLSOn() && !s.c.Node.TLSOn()) && next.ServesPlaintext() {
		all = append(all, "once the node has a certificate, it refuses new plain HTTP clients from other machines: list a proxy in proxy_trusted, and clients that still need plain HTTP in the knob conns.allow_plain")
	}
	return all
}
