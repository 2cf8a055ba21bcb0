package node

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/admin"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/api/ports"
	"github.com/pushfleet/pushfleet/pushd/api/private"
	"github.com/pushfleet/pushfleet/pushd/api/public"
	backend "github.com/pushfleet/pushfleet/pushd/api/pusher"
	"github.com/pushfleet/pushfleet/pushd/control/credentials"
	"github.com/pushfleet/pushfleet/pushd/control/membership"
	"github.com/pushfleet/pushfleet/pushd/gateway/bridge"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
	"github.com/pushfleet/pushfleet/pushd/observe/tally"
)

// buildAPI creates the HTTP servers. Requests on the client listeners wait until startPorts.
func (n *Node) buildAPI() {
	backEnds := tally.BackEnds{Outcomes: &n.shared.Meters.Outcomes}
	n.ports.Servers = private.New(n.shared.Meters.Traffic, n.log)
	n.ports.OnHandshake = backEnds.Handshake
	n.ports.OnSlow = backEnds.Slow
	n.ports.Unready = n.unready.Load
	n.ports.Uploads = httpconn.NewUploads(max(n.shared.Messages.Max()/8, 4<<20))
	n.ports.Direct = func(path string) bool {
		return path == "/v1/send" || path == "/v1/broadcast" || path == "/v1/publish" || path == "/v1/online" || backend.IsTrigger(path)
	}
	n.ports.DirectGet = func(path string) bool {
		return strings.HasSuffix(path, "/messages") && (strings.HasPrefix(path, "/v1/users/") || strings.HasPrefix(path, "/v1/groups/"))
	}
	if n.cfg.API.OnClientPort {
		n.public = public.New(public.Config{Native: n.api, Tokens: n.bearers, Signed: n.pusher.api.Wrap, Ready: n.readiness, Unready: n.unready.Load, Traffic: n.shared.Meters.Traffic, Log: n.log})
		n.shared.Bridge = &bridge.Bridge{Server: n.public}
	}
}

// startPorts serves back ends and operators.
func (n *Node) startPorts() error {
	n.admin = admin.New(admin.Config{
		Version: version(n.cfg.NodeName), Epoch: n.epoch, Ready: n.readiness, Limits: n.knobs.admin, ProbeSocket: n.cfg.ProbeSocket, Log: n.log,
		Source: adminSource{&n.conns, n.figures, n.member}, BySocketID: n.conns.BySocketID, Watcher: &n.conns, Resources: conns.Resources,
		Figures: n.figures, Counters: &n.counters, Traffic: n.shared.Meters.Traffic, GroupSizes: n.shared.Router.GroupSizes, Closed: n.shared.Meters.Closed, Keeper: n.keepers.Metrics(),
		Recorder: n.recorder, Timeline: n.journal.Timeline, GrantCheck: n.grants.Add, Acknowledge: n.assessor.Acknowledge,
		Tap: mirror{n.shared.Meters.Tap}, TeeSecretFile: credentials.TeeSecretFile(&n.cfg),
		Upgrade: n.Upgrade, Drainer: n.drainer, Restart: n.restart, Store: n.storeMaintenance(), Wipe: n.eraser.Wipe,
		Knobs: n.knobs.registry, VetKnob: n.preflight.LocalKnob, Revocations: n.revocations, LastValues: n.lastValues,
		Settings: func() []pushdapi.Setting {
			return n.cfg.Explain(cmp.Or(n.converge.Adopted(), &n.cfg), n.knobs.started, n.knobs.registry.List())
		}})
	all, checks := http.NewServeMux(), http.NewServeMux()
	n.admin.Register(all)
	n.admin.RegisterHealth(checks)
	n.api.Handle(all)
	if n.public != nil {
		n.shared.Bridge.Resume()
	}
	return n.ports.Listen(&n.cfg, ports.Handlers{All: all, Health: checks, Signed: n.pusher.api.Wrap, Tokens: n.bearers, TLS: n.tlsFiles.API()})
}

// closePorts ends the publish streams and the HTTP servers. Running requests have until ctx is done.
func (n *Node) closePorts(ctx context.Context) {
	if n.admin != nil {
		n.admin.EndProbes()
	}
	_ = n.publish.Close(ctx)
	n.ports.Close(ctx)
	if n.public != nil {
		n.public.Close(ctx)
	}
}

// adminSource implements admin.Source.
type adminSource struct {
	*conns.Conns
	figures *figures.Taker
	member  *membership.Member
}

func (s adminSource) Top(ctx context.Context, q stats.Query) (pushdapi.Top, error) {
	top, err := s.Conns.Top(ctx, q)
	top.Links = s.member.Links()
	return top, err
}

func (s adminSource) Sample(ctx context.Context) (*figures.Sample, error) {
	return s.figures.Now(ctx, true), nil
}
