package node

import (
	"context"
	"net/netip"
	"path/filepath"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/pushd/control/peers"
	"github.com/pushfleet/pushfleet/pushd/control/tune"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/observe/assess"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/recorder"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

// bundleTop is how many of the worst connections a bundle of the recorder names.
const bundleTop = 20

// buildMonitoring creates the parts that watch the node and its fleet.
func (n *Node) buildMonitoring() {
	n.conns = conns.Conns{Node: n.cfg.NodeName, Loops: &n.loops.Loops, Standstill: n.figures.Standstill,
		Delay: n.publish.Transit.Delay, Unreachable: n.member.Unreachable}
	n.assessor = assess.New(assess.Config{Node: n.cfg.NodeName, Dir: n.cfg.StateDir, Stats: n.figures.LastStats, Ask: n.peers.Asker.Ask,
		Grant: n.grants.Add, Note: n.journal.Note, Log: n.log,
		// The users of a shadow are not real, and the fleet must not adopt the view of a gateway that was cut off.
		Serving: func() bool { return n.life.Serving() && !n.cfg.Shadow && !n.member.CutOffGateway() },
		Peers: func() []string {
			reachable, _ := n.member.Members()
			return reachable
		}})
	n.buildChecker()
	n.tuner = tune.New(tune.Config{Knobs: n.knobs.tune, Registry: n.knobs.registry, Backlog: n.loops.Backlog, CPU: n.publish.CPU})
	n.recorder = recorder.New(recorder.Config{
		Dir: filepath.Join(n.cfg.StateDir, "recorder"), Node: n.cfg.NodeName, Version: build.Version,
		Knobs: n.knobs.recorder, Registry: n.knobs.registry, Log: n.log,
		Figures: n.figures, Backlog: n.loops.Backlog, Conns: n.shared.Counts.Open.Load, Upgraded: n.heir != nil,
		Show: map[string]func(context.Context) (any, error){
			"stats.json": func(ctx context.Context) (any, error) { return &n.figures.Now(ctx, true).Stats, nil },
			"top.json": func(ctx context.Context) (any, error) {
				return n.conns.Top(ctx, stats.Query{By: stats.ByWait, Window: 10, N: bundleTop})
			},
		},
	})
	n.journal.Recorder = n.recorder
}

func (n *Node) buildChecker() {
	paths := selfprobe.Paths{Peers: n.peers.Reachable, Send: n.publish.SendTest, Report: n.shared.Meters.Outcomes.Tested,
		Subscribe: peers.Subscriber{Fleet: n.fleet, Store: n.inbox}.Subscribe,
		API: func() netip.AddrPort {
			addr, _ := netip.ParseAddrPort(n.ports.API) // not valid without a listener
			return addr
		}}
	domains := selfprobe.Domains{Token: n.testToken, Certificates: n.items.Certificates.Get,
		Dialect: func() (login selfprobe.DialectLogin) {
			if apps := n.items.Pusher.Get(); len(apps) > 0 {
				login = selfprobe.DialectLogin{Path: "/app/" + apps[0].Key, Query: "protocol=7", Greeting: "pusher:connection_established", Only: n.cfg.Auth == nodeconfig.AuthPusher}
			}
			return login
		},
		Names: func() (names []string) {
			if n.cfg.Drill { // the names lead to the original fleet
				return nil
			}
			names = append(names, n.knobs.urls.Get()...)
			for _, d := range n.items.Domains.Get() {
				names = append(names, d.Name)
			}
			return names
		}}
	n.checker = selfprobe.NewChecker(selfprobe.CheckerConfig{Node: n.cfg.NodeName, Interval: n.knobs.check.Get,
		Expect: n.shared.Checks.Expect, Next: n.peers.Next, Stats: n.figures.LastStats, Paths: paths, Domains: domains,
		CheckOwner: func(node string) bool { return n.fleet == nil || n.fleet.CheckOwner(node) },
		Replicas:   func() map[string]string { return n.peers.Replicas(n.figures.LastStats()) },
		Listeners: func() []selfprobe.Listener {
			if n.readiness() != nil {
				return nil
			}
			return n.listeners.Checkable()
		}})
}

// testToken is assess.Assessor.Token, but "" on a node that is cut off from most others. They would refuse its token.
func (n *Node) testToken() string {
	if reachable, unreachable := n.member.Members(); 1+len(reachable) < len(unreachable) || n.member.CutOffGateway() {
		return ""
	}
	return n.assessor.Token()
}

// SelfProbe returns a probe for a watchdog; call it before Start, once.
func (n *Node) SelfProbe() *selfprobe.Probe {
	p := selfprobe.New(selfprobe.Config{
		API:       pushdapi.New(n.cfg.AdminSocket, pushdapi.Options{Timeout: time.Minute, UserAgent: "self-probe"}),
		Listeners: n.listeners.All, Trusted: n.cfg.ProxyTrusted, SharePort: n.cfg.SharePort,
		Sessions: n.shared.Router.Sessions, Loops: &n.loops.Loops, Figures: n.figures.Now, Log: n.log,
		LoopsOnly: n.cfg.Shadow, // an experiment takes every connection of a shadow for a mirrored one
	})
	n.loops.ProbeUser = p.User()
	if v := n.shared.Access.Verifier; v != nil {
		n.shared.Access.Verifier = p.Verifier(v)
	}
	return p
}
