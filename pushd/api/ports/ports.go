// Package ports opens the HTTP listeners that a node's configuration names, each with its kind of access.
package ports

import (
	"crypto/tls"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/security/browser"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/api/private"
	"github.com/pushfleet/pushfleet/pushd/control/config"
)

// Ports are the listeners that clients do not reach.
type Ports struct {
	*private.Servers
	// The addresses of --private, --api and --health, with their real ports; "" for a listener that is not open.
	Private, API, Health string
}

// Handlers are what the listeners serve.
type Handlers struct {
	All    http.Handler // the server API, the admin API and the metrics
	Health http.Handler
	Signed func(http.Handler) http.Handler // adds the routes whose requests carry their own signature
	Tokens *access.Book
	TLS    *tls.Config // for --api, or nil
}

// Listen opens the listeners of cfg.
func (p *Ports) Listen(cfg *config.Config, h Handlers) (err error) {
	local := &http.Server{Handler: h.Signed(refuseBrowsers(h.private(cfg), cfg.Hosts...)), ConnContext: access.Loopback}
	p.Private, err = p.ListenTCP(cfg.Private, "private", nil, local)
	if err != nil {
		return err
	}
	// The other listeners accept any host name. A page that makes one up has no token and no way to a unix socket, and
	// sees only what the whole network may see.
	if cfg.Health != "" {
		p.Health, err = p.ListenTCP(cfg.Health, "health", nil, &http.Server{Handler: refuseBrowsers(h.Health, browser.Any)})
		if err != nil {
			return err
		}
	}
	if cfg.API.On() {
		p.API, err = p.ListenTCP(cfg.API.Listen, "api", h.TLS, &http.Server{Handler: h.Signed(refuseBrowsers(h.Tokens.Bearers(h.All), browser.Any))})
		if err != nil {
			return err
		}
	}
	return p.ListenUnix(cfg.AdminSocket, &http.Server{Handler: refuseBrowsers(h.All, browser.Any), ConnContext: access.Socket})
}

// private returns the handler of --private. Without authentication of clients, it is open to all local users, who
// could connect as any user anyway.
func (h Handlers) private(cfg *config.Config) http.Handler {
	guarded := h.Tokens.LocalUsers(h.All, cfg.Auth == nodeconfig.AuthNone)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if admin.IsHealthPath(r.URL.Path) {
			h.All.ServeHTTP(w, r)
		} else {
			guarded.ServeHTTP(w, r)
		}
	})
}

// refuseBrowsers serves programs that use one of the host names, and no web page.
func refuseBrowsers(h http.Handler, hosts ...string) http.Handler {
	return browser.Keep(h, hosts, func(w http.ResponseWriter, code, message string) {
		access.Refuse(w, &pushdapi.Error{Status: http.StatusForbidden, Code: code, Message: message})
	})
}

// Configured returns the addresses of cfg, by the name of their socket.
func Configured(cfg *config.Config) map[string]string {
	all := map[string]string{private.Admin: cfg.AdminSocket, "private": cfg.Private}
	if cfg.Health != "" {
		all["health"] = cfg.Health
	}
	if cfg.API.On() {
		all["api"] = cfg.API.Listen
	}
	return all
}
