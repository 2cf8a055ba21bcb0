package node

import (
	"context"
	"log/slog"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	backend "github.com/pushfleet/pushfleet/pushd/api/pusher"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/events"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/control/backups"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/control/credentials"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/control/listeners"
	"github.com/pushfleet/pushfleet/pushd/control/loops"
	"github.com/pushfleet/pushfleet/pushd/control/webhooks"
	"github.com/pushfleet/pushfleet/pushd/gateway/admission"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/tickets"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
	"github.com/pushfleet/pushfleet/pushd/meter/overload"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/meter/trace"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
	"github.com/pushfleet/pushfleet/pushd/observe/conns"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
	"github.com/pushfleet/pushfleet/pushd/observe/journal"
	"github.com/pushfleet/pushfleet/pushd/upgrade"
)

// New prepares a node, and opens nothing but memory. cfg must have been checked.
func New(cfg config.Config, log *slog.Logger) (*Node, error) { return newNode(cfg, log, nil) }

func newNode(cfg config.Config, log *slog.Logger, h *upgrade.Predecessor) (*Node, error) {
	n := &Node{cfg: cfg, log: log, epoch: push.NewEpoch(), heir: h, life: lifecycle.New(h != nil), stop: make(chan struct{}),
		successor: newSuccessor(), journal: journal.New(cfg.NodeName, log), restore: backups.Restore{StateDir: cfg.StateDir}}
	if h != nil {
		n.epoch, n.started = h.Epoch, h.Started
	}
	n.restarter = lifecycle.NewRestarter(n.life, n.journal.Note)
	n.listeners = listeners.New(&n.cfg)
	size, connsMax, err := loops.Fit(cfg.Loops, cfg.UnshareFiles)
	if err != nil {
		return nil, err
	}
	n.knobs, err = startKnobs(&n.cfg, connsMax)
	if err != nil {
		return nil, err
	}
	size.Knobs, size.Log = n.knobs.reactor, log
	n.loops = &loops.Pool{Config: size}
	n.bearers = access.NewBook(cfg.TokensPath(), log)
	if !cfg.TokensFromFile() {
		n.bearers.AwaitKeepers()
	}
	n.tlsFiles, err = credentials.OpenTLSFiles(&n.cfg, log)
	if err != nil {
		return nil, err
	}
	for _, step := range []func() error{n.buildMember, n.openItems, n.buildKeepers} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	// The knob values that the node last held are now in force.
	n.buildSettings()
	n.knobs.changed = knob.NewChanged(n.knobs.registry)
	if err := n.buildGateway(); err != nil {
		return n, err
	}
	n.figures = figures.New(figures.Config{Node: n.sample, Check: new(health.Monitor).Check})
	n.buildBroker()
	n.buildRequests()
	n.shared.Access.Dialect = n.pusher.attach(cfg.NodeName, n.api, n.publish, n.shared.Router)
	n.buildStore()
	n.buildEraser()
	n.buildDispatch()
	n.buildMonitoring()
	n.buildAPI()
	n.useItems()
	return n, nil
}

// buildGateway creates what the loops share.
func (n *Node) buildGateway() error {
	clock := reactor.NewClock()
	if n.heir != nil {
		clock = reactor.ResumeClock(reactor.Reading{Now: n.heir.Clock[0], Mono: n.heir.Clock[1]})
		n.listeners.Adopt(n.heir.Listeners)
	}
	messages, err := slab.NewMessages(messageSpace, n.knobs.messages.Get)
	if err != nil {
		return err
	}
	if err := n.openRevocations(); err != nil {
		return err
	}
	routes, err := n.buildRouter(clock, messages)
	if err != nil {
		return err
	}
	n.buildLastValues(routes)
	n.tokens, err = n.cfg.Verifier(n.items.ReloadKeys, n.log)
	if err != nil {
		return err
	}
	past, err := history.New(history.Config{Clock: clock.Now, Flush: n.loops.FlushHistory})
	if err != nil {
		return err
	}
	size := n.knobs.history
	n.knobs.registry.OnChange(size.Name(), func(knob.State) { past.Resize(size.Get()) })
	past.Resize(size.Get())
	n.shared = conn.NewShared(conn.Core{Epoch: n.epoch, Clock: clock, Router: routes, Messages: messages, Apps: n.knobs.queue.Apps,
		Knobs: n.knobs.session, QueueKnobs: n.knobs.queue, RouterKnobs: n.knobs.router})
	n.shared.Networks.Proxies = n.cfg.ProxyTrusted
	n.shared.Logins = conn.Logins{TokenCookie: n.cfg.JWT.Cookie, AllowOrigins: n.cfg.CORSOrigins, Shadow: n.cfg.Shadow, DirectOnly: n.cfg.Auth == nodeconfig.AuthNone}
	n.shared.Uplink = conn.Uplink{Available: n.events.Any, Send: n.events.Uplink()}
	n.shared.Meters = conn.Meters{Closed: stats.NewClosed(int(n.knobs.closed.Get())), Tracer: trace.New(), History: past, Traffic: traffic.New(),
		Tap: n.newTap(clock)}
	n.shared.Receipts = receipt.NewTable(receipt.OpenMax)
	n.shared.Doubt = n.loops.Doubt
	n.shared.Quota = &admission.Quota{Spent: overload.ProcessTime}
	n.loops.Shared = n.shared
	switch {
	case n.tokens != nil:
		n.shared.Access.Verifier = n.grants.Verifier(n.tokens)
		n.shared.Access.HasKey = n.tokens.HasKey
		n.tokens.LifetimeMax = n.knobs.router.Revocations.LifetimeMax.Get
		n.tokens.KeysRemoved = n.keysRemoved
	case n.cfg.Auth == nodeconfig.AuthCert:
		n.shared.Access.Verifier = n.grants.Verifier(auth.Certificates{})
	case n.cfg.Auth == nodeconfig.AuthPusher:
		n.shared.Access.Verifier = n.grants.Verifier(auth.Nobody{})
	case n.cfg.Shadow:
		n.shared.Logins.MirroredTokens = auth.ForOpenShadow()
	}
	n.shared.Access.AuthenticatesNative = n.shared.Access.Verifier != nil && n.cfg.Auth != nodeconfig.AuthPusher
	n.tickets = tickets.New(func() []byte { return n.member.DeriveKey("session tickets") })
	if !n.listeners.HasTLS() {
		return nil
	}
	if file := n.cfg.TLS.TicketSecret; file != "" {
		if n.ticketFile, err = tlsfile.OpenTickets(file, n.log); err != nil {
			return err
		}
	}
	c := tlsconn.ServerConfig{Knobs: n.knobs.tls, TicketKeys: n.tickets.Keys, Log: n.log}
	n.shared.TLS = credentials.NewClientServer(c, n.ticketFile, n.items)
	return nil
}

// buildRouter creates the routing table, and the webhooks to which it reports presence.
func (n *Node) buildRouter(clock *reactor.Clock, messages *slab.Messages) (*router.Router, error) {
	setOnline := func(name string, online bool) bool { return n.fleet != nil && n.fleet.SetOnline(name, online) }
	awaitBackup := func(ctx context.Context) {
		if n.fleet != nil {
			n.fleet.AwaitBackup(ctx)
		}
	}
	feeds := events.Config{Node: n.cfg.NodeName, Epoch: n.epoch, Knobs: n.knobs.events, Log: n.log,
		Deletions: n.revocations, AwaitDeletions: n.awaitRevocations}
	presence := &webhooks.Presence{}
	if n.cfg.Events.Fleet {
		feeds.Fleet, feeds.AwaitBackup = setOnline, awaitBackup
		n.pusher.users = presence
	}
	n.events = events.NewFeeds(feeds)
	presence.Feeds = n.events
	if n.heir == nil {
		if err := n.events.Load(n.cfg.StateDir); err != nil {
			return nil, err
		}
	}
	var err error
	n.webhooks, err = webhooks.Open(&n.cfg, n.events)
	if err != nil {
		return nil, err
	}
	c := router.Config{Turn: presence.Turn, Loops: n.loops.Size, Messages: messages, Knobs: n.knobs.router, Revocations: n.revocations, Presence: n.cfg.Presence,
		UsersMax: 8 << 20, Nanos: clock.Now, Clock: func() uint32 { return reactor.MS(clock.Now()) }}
	if n.fleet != nil {
		c.Known = n.fleet.Known
		c.Share = n.fleet.Share
	}
	n.pusher.buildWebhooks(backend.WebhookConfig{Fleet: setOnline, AwaitBackup: awaitBackup, Log: n.log}, n.knobs.events)
	if !n.cfg.Shadow { // which lets nothing out
		n.pusher.watch(&c)
	}
	presence.Router, err = router.New(c)
	return presence.Router, err
}

// buildBroker creates the broker, and connects it to the fleet.
func (n *Node) buildBroker() {
	s := n.shared
	c := broker.Config{Loops: n.loops, Router: s.Router, Messages: s.Messages, Receipts: s.Receipts,
		Sessions: conns.Brief{Conns: &n.conns}, Knobs: n.knobs.publish, Clock: s.Clock.Now, Tap: s.Meters.Tap, History: s.Meters.History, Apps: s.Apps,
		Transit: transit.New(n.cfg.NodeName, n.epoch, s.Clock.Now),
		CPU:     &overload.CPU{Limit: conns.UsableCores, Spent: overload.ProcessTime},
		TestArrived: func(user, text string, seq uint64) {
			n.checker.Arrived(text)
			if seq != 0 { // a stored test message must not become a backlog
				n.inbox.Ack(user, seq)
			}
		}}
	if n.fleet != nil {
		c.Fleet = n.fleet
	}
	n.publish = broker.New(c)
	n.loops.Publisher = n.publish
	n.api = api.New(n.publish)
	n.api.OnRefusal = n.shared.Meters.Outcomes.Unsent
	n.api.Outcomes = &n.shared.Meters.Outcomes
	n.api.Outcomes.Traffic = n.shared.Meters.Traffic
	n.api.Outcomes.Fleet = func() []string { return n.member.Identities() }
	n.api.Node = n.cfg.NodeName
	s.Fleet.MayMeetLastRelease = n.mayMeetLastRelease
	if n.fleet == nil {
		return
	}
	s.Fleet.Others = n.fleet
	n.relay = n.publish.NewRelay()
	n.fleet.Attach(s.Router, n.relay, n.publish.Transit)
	if n.heir == nil { // a successor learns of its peers in Member.Expect, once it has its connections
		others, _ := n.member.Peers().Others()
		n.fleet.SetApart(n.member.Apart(others))
	}
}
