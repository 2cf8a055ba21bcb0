package node

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/pushfleet/pushfleet/internal/build"
	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/api/private"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/tune"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/tickets"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/meter/trace"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
	"github.com/pushfleet/pushfleet/pushd/observe/recorder"
)

func (n *Node) build() error {
	clock := reactor.NewClock()
	if n.heir != nil {
		clock = reactor.ResumeClock(reactor.Reading{Now: n.heir.Clock[0], Mono: n.heir.Clock[1]})
	}
	msgs, err := slab.NewMessages(messageSpace, n.knobs.messages.Get)
	if err != nil {
		return err
	}
	if err := n.buildEvents(); err != nil {
		return err
	}
	users := router.Config{Turn: n.reportPresence, Loops: n.loops, Messages: msgs, Knobs: n.knobs.router, Presence: n.cfg.Presence,
		UsersMax: 8 << 20, Nanos: clock.Now, Clock: func() uint32 { return reactor.MS(clock.Now()) }}
	if n.fleet != nil {
		users.Epoch = n.epoch
		users.Known = n.fleet.Known
		users.Share = n.fleet.Share
	}
	n.buildPusher(&users)
	rt, err := router.New(users)
	if err != nil {
		return err
	}
	n.tokens, err = n.cfg.Verifier(n.config.ReloadKeys, n.log)
	if err != nil {
		return err
	}
	past, err := n.newHistory(clock)
	if err != nil {
		return err
	}
	n.shared = &conn.Shared{
		Epoch:        n.epoch,
		Clock:        clock,
		Router:       rt,
		Messages:     msgs,
		Receipts:     receipt.NewTable(receipt.OpenMax),
		Closed:       stats.NewClosed(int(n.knobs.closed.Get())),
		Tracer:       trace.New(),
		History:      past,
		Traffic:      traffic.New(),
		ProxyTrusted: n.cfg.ProxyTrusted,
		AllowOrigins: n.cfg.CORSOrigins,
		TokenCookie:  n.cfg.JWT.Cookie,
		Shadow:       n.cfg.Shadow,
		Knobs:        n.knobs.session,
		QueueKnobs:   n.knobs.queue,
		RouterKnobs:  n.knobs.router,
		Doubt: func(h push.Handle) {
			w := n.workers.All[h.Loop()]
			w.Call(func() { w.Table.Doubt(h) })
		},
		Apps:      n.knobs.queue.Apps,
		Uplink:    n.events.Uplink(),
		HasUplink: n.events.Any,
	}
	if n.fleet != nil {
		n.shared.Others = n.fleet
		n.shared.DedupWindow = n.knobs.publish.DedupWindow.Get
	}
	switch {
	case n.tokens != nil:
		n.shared.Verifier = n.private.checks.Verifier(n.tokens)
	case n.cfg.Auth == config.AuthCert:
		n.shared.Verifier = n.private.checks.Verifier(auth.Certificates{})
	case n.cfg.Auth == config.AuthPusher:
		n.shared.Verifier = n.private.checks.Verifier(auth.Nobody{})
	}
	n.private.Servers = private.New(n.shared.Traffic, n.log)
	n.private.OnHandshake = n.countAPIHandshake
	n.private.OnSlow = n.countSlowPublish
	n.private.Uploads = httpconn.NewUploads(max(n.shared.Messages.Max()/8, 4<<20))
	n.tap = n.newTap()
	n.shared.Tap = n.tap
	n.listen = listeners(&n.cfg)
	n.tickets = tickets.New(n.ticketSalt)
	if slices.ContainsFunc(n.listen, func(l *reactor.Listener) bool { return l.TLS }) {
		n.shared.TLS, err = n.newTLSServer()
		if err != nil {
			return err
		}
	}
	for _, l := range n.listen {
		n.asked[l] = l.Addr.String()
	}
	if n.heir != nil {
		n.addresses(n.heir)
	}
	parts := broker.Config{Loops: n, Router: rt, Messages: msgs, Receipts: n.shared.Receipts,
		Sessions: conns.Brief{Conns: &n.conns}, Knobs: n.knobs.publish, Clock: clock.Now, Tap: n.tap, History: past, Apps: n.shared.Apps, TestArrived: n.testArrived}
	if n.fleet != nil {
		parts.Fleet = n.fleet
	}
	parts.Transit = transit.New(n.cfg.NodeName, n.epoch, clock.Now)
	n.conns.Delay, n.conns.Unreachable = parts.Transit.Delay, n.unreachable
	parts.CPU = &overload.CPU{Limit: conns.UsableCores, Spent: overload.ProcessTime}
	n.publish = broker.New(parts)
	n.api = api.New(n.publish)
	n.attachFleet()
	n.askOthers()
	n.attachPusher()
	n.joinInbox()
	n.eraser = n.newEraser()
	n.buildDispatch()
	n.buildDrainer()
	n.assessor = n.newAssessor()
	n.checker = n.newChecker()
	n.buildPublicAPI()
	n.tuner = tune.New(tune.Config{Knobs: n.knobs.tune, Registry: n.knobs.registry, Backlog: n.backlog, CPU: n.publish.CPU})
	n.workers.Shared, n.workers.Publisher = n.shared, n.publish
	n.figures = figures.New(figures.Config{Node: n.tell, Check: new(health.Monitor).Check})
	n.conns.Node, n.conns.Loops, n.conns.Standstill = n.cfg.NodeName, &n.workers, n.figures.Standstill
	n.recorder = recorder.New(recorder.Config{
		Dir: filepath.Join(n.cfg.StateDir, "recorder"), Node: n.cfg.NodeName, Version: build.Version,
		Knobs: n.knobs.recorder, Registry: n.knobs.registry, Log: n.log,
		Figures: n.figures, Backlog: n.backlog, Conns: n.shared.Open.Load, Upgraded: n.heir != nil,
		Show: map[string]func(context.Context) (any, error){
			"stats.json": func(ctx context.Context) (any, error) { return &n.figures.Now(ctx, true).Stats, nil },
			"top.json": func(ctx context.Context) (any, error) {
				return n.conns.Top(ctx, stats.Query{By: stats.ByWait, Window: 10, N: bundleTop})
			},
		},
	})
	return nil
}
