package node

import (
	"context"
	"crypto/tls"
	"net/http"

	"github.com/pushfleet/pushfleet/internal/browser"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/api/private"
	"github.com/pushfleet/pushfleet/pushd/api/pusher"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

// privateSide is the server API, the admin API and the metrics, which clients do not reach.
type privateSide struct {
	*private.Servers
	addr, api, health string
	admin             *admin.API // nil before startPrivate
	checks            selfprobe.Grants
}

func (n *Node) startPrivate() error {
	mux, health := http.NewServeMux(), http.NewServeMux()
	a := admin.New(admin.Config{Traffic: n.shared.Traffic, GroupSizes: n.shared.Router.GroupSizes, Source: source{&n.conns, n}, Figures: n.figures, Knobs: n.knobs.registry, Closed: n.shared.Closed, Version: n.version(), Epoch: n.epoch,
		Ready: n.readiness, Settings: n.explainSettings, VetKnob: n.vetLocalKnob, Recorder: n.recorder, Tap: mirror{n.tap}, TeeSecretFile: n.teeSecretFile(), Resources: conns.Resources, GrantCheck: n.private.checks.Add, Acknowledge: n.assessor.Acknowledge,
		BySocketID: n.conns.BySocketID, Watcher: &n.conns, Keeper: n.keeperMetrics(), Upgrade: n.Upgrade, Drainer: guardedDrainer{n.drainer, n}, Timeline: n.timeline, Restart: n.Restart, Store: n.storeMaintenance(), Erase: n.eraser.Erase, ProbeSocket: n.cfg.ProbeSocket, Log: n.log, Limits: n.knobs.admin})
	n.private.admin = a
	a.Register(mux)
	a.RegisterHealth(health)
	n.api.Handle(mux)
	n.private.Direct = func(path string) bool { return path == "/v1/send" || path == "/v1/broadcast" || pusher.IsTrigger(path) }
	if n.public != nil {
		n.shared.Bridge.Resume()
	}

	var err error
	here := http.Server{Handler: n.withPusher(keepPages(mux, n.cfg.Hosts)), ConnContext: access.Loopback}
	if n.private.addr, err = n.private.ListenTCP(n.cfg.Private, "private", nil, &here); err != nil {
		return err
	}
	if n.cfg.Health != "" {
		if n.private.health, err = n.private.ListenTCP(n.cfg.Health, "health", nil, &http.Server{Handler: keepPages(health, anyName)}); err != nil {
			return err
		}
	}
	if err := n.startAPI(mux); err != nil {
		return err
	}
	return n.private.ListenUnix(n.cfg.AdminSocket, &http.Server{Handler: keepPages(mux, anyName), ConnContext: access.Socket})
}

// startAPI opens the side for the bearers of tokens.
func (n *Node) startAPI(mux http.Handler) (err error) {
	if !n.cfg.API.On() {
		return nil
	}
	var secure *tls.Config
	if files := n.tlsFiles.api; files != nil {
		secure = files.Server(nil)
	}
	n.private.api, err = n.private.ListenTCP(n.cfg.API.Listen, "api", secure, &http.Server{Handler: n.withPusher(keepPages(n.bearers.Bearers(mux), anyName))})
	return err
}

// anyName is for where a page that makes up a name gains nothing: it has no token, no
// way to a unix socket, or sees only what the whole network may.
var anyName = []string{browser.Any}

// keepPages serves programs, and no web page.
func keepPages(h http.Handler, hosts []string) http.Handler {
	return browser.Keep(h, hosts, func(w http.ResponseWriter, code, message string) {
		access.Refuse(w, &pushdapi.Error{Status: http.StatusForbidden, Code: code, Message: message})
	})
}

// privateAddresses are the configured addresses of the private side, by socket name.
func (n *Node) privateAddresses() map[string]string {
	all := map[string]string{private.Admin: n.cfg.AdminSocket, "private": n.cfg.Private}
	if n.cfg.Health != "" {
		all["health"] = n.cfg.Health
	}
	if n.cfg.API.On() {
		all["api"] = n.cfg.API.Listen
	}
	return all
}

// closePrivate ends the publish streams and the private listeners. Running requests have until ctx is done.
func (n *Node) closePrivate(ctx context.Context) {
	if n.private.admin != nil {
		n.private.admin.EndProbes()
	}
	_ = n.publish.Close(ctx)
	n.private.Close(ctx)
	if n.public != nil {
		n.public.Close(ctx)
	}
}
