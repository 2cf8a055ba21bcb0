package config

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/config/settings"
	"github.com/pushfleet/pushfleet/internal/security/origin"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/dispatch"
)

const (
	loopsMax     = 256 // push.LoopMax + 1, the loop part of a handle
	publicAdvice = "set --auth jwt with a key (pushfleetd --help), or listen on 127.0.0.1 without a proxy"
)

// Check returns everything that is wrong with the configuration. It reads the
// files of keys, so that a bad key is found before the first client. Knob names
// and values are checked by CheckKnobs, which needs the registry.
func (c *Config) Check(readFile func(string) ([]byte, error)) settings.Problems {
	return c.Collect(func(add settings.Adder) {
		ports := settings.NewPorts(add)
		c.checkAddresses(add, ports)
		c.checkTLS(add, readFile)
		c.checkAPI(add, ports, readFile)
		c.checkKeeper(add, ports, readFile)
		c.checkFleet(add, ports, readFile)
		c.checkEvents(add, readFile)
		c.checkPusher(add, readFile)
		c.checkNode(add)
		c.checkCookie(add)
		c.checkRequired(add)
		c.checkTokenKeys(add, readFile)
	})
}

func (c *Config) checkAddresses(add settings.Adder, ports *settings.Ports) {
	if len(c.Listen)+len(c.ListenProxy)+len(c.ListenTLS)+len(c.ListenBoth) == 0 {
		add("listen", "there is no client address: add --listen 127.0.0.1:7400")
	}
	for _, l := range []struct {
		key   string
		list  []string
		proxy bool
	}{{"listen", c.Listen, false}, {"listen_proxy", c.ListenProxy, true}, {"listen_tls", c.ListenTLS, false}, {"listen_proxy_tls", c.ListenBoth, true}} {
		for _, text := range l.list {
			if a, ok := ports.Take(l.key, text); ok {
				if err := c.CheckClients(a, l.proxy); err != nil {
					add(l.key, "%s", err)
				}
			}
		}
	}
	for _, text := range c.Advertise {
		if _, err := dispatch.URL(text); err != nil {
			add("advertise", "%s", err)
		}
	}
	if len(c.Advertise) > dispatch.URLsMax {
		add("advertise", "too many addresses (%d): the limit is %d", len(c.Advertise), dispatch.URLsMax)
	}
	if a, ok := ports.Take("private", c.Private); ok && !a.Addr().IsLoopback() {
		add("private", "%s can be reached from other machines, and this API has no encryption and trusts local users: keep it on 127.0.0.1, and use --api or ssh -L", c.Private)
	}
	if len(c.ListenProxy)+len(c.ListenBoth) > 0 && len(c.ProxyTrusted) == 0 {
		add("proxy_trusted", "no proxy is trusted, so listen_proxy and listen_proxy_tls would refuse every connection: add the proxy's address")
	}
}

// CheckClients refuses a client address that anybody could reach as anybody. proxy says that it expects the PROXY protocol.
func (c *Config) CheckClients(a netip.AddrPort, proxy bool) error {
	if c.Auth != nodeconfig.AuthNone || a.Addr().IsLoopback() && !proxy {
		return nil
	}
	return fmt.Errorf("%s can be reached from other machines while auth is none, so anyone could connect as any user: %s", a, publicAdvice)
}

func (c *Config) checkNode(add settings.Adder) {
	if c.Loops < 0 || c.Loops > loopsMax {
		add("loops", "%d is outside the range 0 to %d; 0 means one per core", c.Loops, loopsMax)
	}
	settings.CheckName(add, "node_name", c.NodeName)
	settings.CheckSocket(add, "admin_socket", c.AdminSocket)
	settings.CheckPath(add, "state_dir", c.StateDir)
	if c.JWT.Leeway < 0 || c.JWT.Leeway > auth.LeewayMax {
		add("auth.jwt.leeway", "%s is outside the range 0s to %s", c.JWT.Leeway, auth.LeewayMax)
	}
}

func (c *Config) checkCookie(add settings.Adder) {
	switch {
	case c.JWT.Cookie == "":
	case (&http.Cookie{Name: c.JWT.Cookie}).Valid() != nil:
		add("auth.jwt.cookie", "%q is not a cookie name: use letters, digits, hyphens and underscores", c.JWT.Cookie)
	case c.Auth != nodeconfig.AuthJWT:
		add("auth.jwt.cookie", "the node verifies no tokens: set --auth jwt")
	case !slices.ContainsFunc(c.CORSOrigins, func(entry string) bool { return entry != origin.Any }):
		add("auth.jwt.cookie", "no page may use the cookie: list your pages' origins in --cors-allow-origins (* does not count)")
	}
}

// CheckKnobs returns what the registry would refuse of the start values.
func (c *Config) CheckKnobs(r *knob.Registry) settings.Problems {
	_, err := r.Apply(knob.Txn{Set: c.Knobs, Source: "config", DryRun: true, Proposed: true})
	if err == nil {
		return nil
	}
	errs := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		errs = joined.Unwrap()
	}
	var p settings.Problems
	for _, e := range errs {
		source := "" // a rule over several
		if k, ok := e.(*knob.Error); ok && k.Knob != "" {
			source = c.Source("knobs." + k.Knob)
		}
		p = append(p, settings.Problem{Key: "knobs", Text: e.Error(), Source: source})
	}
	return p
}
