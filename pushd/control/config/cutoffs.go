package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/origin"
)

// CutOffs describes the clients and back ends that a change of the fleet's settings would cut off or expose.
func (c *Config) CutOffs(next *Config) []string {
	return slices.Concat(c.listenerCutOffs(next), c.requestCutOffs(next), c.tokenCutOffs(next))
}

func (c *Config) listenerCutOffs(next *Config) (all []string) {
	for _, l := range []struct {
		key, kind     string
		before, after []string
	}{
		{"listen_tls", "HTTPS", c.ListenTLS, next.ListenTLS},
		{"listen_proxy_tls", "HTTPS through a proxy", c.ListenBoth, next.ListenBoth},
		{"listen", "plain HTTP", c.Listen, next.Listen},
		{"listen_proxy", "plain HTTP through a proxy", c.ListenProxy, next.ListenProxy},
	} {
		if closed := notServedBy(l.before, l.after); closed != "" {
			all = append(all, fmt.Sprintf("%s closes on %s (%s); clients cannot connect there", l.kind, closed, l.key))
		}
	}
	if !next.TLSOn() && next.ServesPlaintext() && (c.TLSOn() || !c.ServesPlaintext()) {
		opened := strings.Join(slices.Concat(next.Listen, next.ListenProxy), ", ")
		all = append(all, fmt.Sprintf("plain HTTP opens to other machines on %s (listen, listen_proxy); tokens and messages are not encrypted there", opened))
	}
	return all
}

// notServedBy lists the addresses on which none of the other listeners accepts connections.
func notServedBy(addresses, others []string) string {
	served := func(text string) bool {
		a, _ := settings.ParseAddr(text) // Check has read it
		return slices.ContainsFunc(AddrPorts(others), func(o netip.AddrPort) bool {
			return o == a || o.Port() == a.Port() && o.Addr().IsUnspecified() && (a.Addr().Is4() || o.Addr().Is6())
		})
	}
	return strings.Join(slices.DeleteFunc(slices.Clone(addresses), served), ", ")
}

func (c *Config) requestCutOffs(next *Config) (all []string) {
	if c.API.OnClientPort && !next.API.OnClientPort {
		all = append(all, "back ends can no longer use the client port (api.on_client_port)")
	}
	if lost := slices.DeleteFunc(slices.Clone(c.CORSOrigins), origin.List(next.CORSOrigins).Allows); len(lost) > 0 {
		all = append(all, fmt.Sprintf("web pages from %s are no longer allowed (cors.allow_origins)", strings.Join(lost, ", ")))
	}
	var proxies []string
	for _, p := range c.ProxyTrusted {
		if !slices.ContainsFunc(next.ProxyTrusted, func(q netip.Prefix) bool { return q.Contains(p.Addr()) && q.Bits() <= p.Bits() }) {
			proxies = append(proxies, p.String())
		}
	}
	if len(proxies) > 0 && len(next.ListenProxy)+len(next.ListenBoth) > 0 {
		all = append(all, fmt.Sprintf("proxies at %s can no longer connect (proxy_trusted)", strings.Join(proxies, ", ")))
	}
	return all
}

func (c *Config) tokenCutOffs(next *Config) (all []string) {
	if c.Auth != nodeconfig.AuthJWT {
		return nil
	}
	before, after := c.audiences(), next.audiences()
	lost := slices.DeleteFunc(slices.Clone(before), func(name string) bool { return slices.Contains(after, name) })
	switch {
	case len(before) == 0 && len(after) > 0:
		all = append(all, fmt.Sprintf("client tokens without the audience %s are no longer accepted (auth.jwt.audience)", strings.Join(after, " or ")))
	case len(lost) > 0 && len(after) > 0:
		all = append(all, fmt.Sprintf("client tokens for the audience %s are no longer accepted (auth.jwt.audience)", strings.Join(lost, ", ")))
	case len(lost) > 0:
		all = append(all, "no audience is left (auth.jwt.audience); with a key set, client tokens that have an audience are refused")
	}
	if issuer := next.JWT.Issuer; issuer != "" && issuer != c.JWT.Issuer {
		all = append(all, fmt.Sprintf("client tokens from issuers other than %s are no longer accepted (auth.jwt.issuer)", issuer))
	}
	if cookie := c.JWT.Cookie; cookie != "" && cookie != next.JWT.Cookie {
		all = append(all, fmt.Sprintf("clients can no longer log in with the cookie %s (auth.jwt.cookie)", cookie))
	}
	if !slices.Equal(slices.Sorted(slices.Values(c.JWT.Claims)), slices.Sorted(slices.Values(next.JWT.Claims))) {
		all = append(all, "users and groups are read from other claims (auth.jwt.claims); existing client tokens may be refused")
	}
	return all
}

func (c *Config) audiences() []string {
	j := &c.JWT
	return slices.DeleteFunc(append([]string{j.Audience}, j.Audiences...), func(name string) bool { return name == "" })
}
