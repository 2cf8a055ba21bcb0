package routing_test

import (
	"errors"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/cluster/fleet"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/cluster/transit"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
	"github.com/pushfleet/pushfleet/pushd/meter/trace"
)

// knobs has the defaults, except for the sizes of tables.
type knobs struct {
	conn    conn.Knobs
	queue   queue.Knobs
	router  router.Knobs
	reactor reactor.Knobs
	broker  broker.Knobs
	fleet   fleet.Knobs
}

func newKnobs() *knobs {
	r := knob.NewRegistry()
	k := &knobs{conn.NewKnobs(r, 1000), queue.NewKnobs(r), router.NewKnobs(r), reactor.NewKnobs(r), broker.NewKnobs(r), fleet.NewKnobs(r)}
	k.fleet.ReplayTTL = k.router.ReplayTTL
	must(r.Set("dedup.entries_max", "1024", "test", ""))
	return k
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// gateway is the real code of a node for its clients, from the relay of the fleet to the sockets. Its loop and its
// relay's tasks run in Settle, and its clients are at the other ends of socket pairs.
type gateway struct {
	routing.Host
	w       *workload
	process *routing.SimProcess
	fleet   fleet.Stepped
	shared  *conn.Shared
	broker  *broker.Broker
	loop    reactor.Stepped
	table   *session.Table
	inbox   *inbox

	tasks       []func()
	events      []func() // for the next iteration of the loop
	connections []*connection
	users       map[string]bool // that have connected so far
	ticks       int
	draining    bool
}

func newGateway(w *workload, p *routing.SimProcess) *gateway {
	g := &gateway{w: w, process: p, users: map[string]bool{}}
	k, self, clock := w.knobs, p.Self(), reactor.NewClock()
	g.inbox = w.store.open(g)
	config := fleet.Config{Node: self.Name, Epoch: self.Epoch, Knobs: k.fleet}
	g.fleet = fleet.NewStepped(config, p.Node, p.View(), w.Now(), g.after)
	g.Host = g.fleet.Host
	messages := must(slab.NewMessages(16<<20, func() int64 { return 16 << 20 }))
	users := must(router.New(router.Config{Loops: 1, Messages: messages, Knobs: k.router, UsersMax: 1, Known: g.fleet.Known,
		Nanos: clock.Now, Clock: func() uint32 { return reactor.MS(clock.Now()) }}))
	users.Logs.SetPeers(g.fleet)
	g.shared = conn.NewShared(conn.Core{Epoch: self.Epoch, Clock: clock, Router: users, Messages: messages, Knobs: k.conn, QueueKnobs: k.queue, RouterKnobs: k.router})
	g.shared.Receipts = receipt.NewTable(1024)
	g.shared.Meters = conn.Meters{Closed: stats.NewClosed(1), Tracer: trace.New()}
	g.shared.Fleet = conn.Fleet{Others: g.fleet}
	g.shared.Store.Inbox = g.inbox
	g.loop = reactor.NewStepped(reactor.Config{Loops: 1, Clock: clock, Knobs: k.reactor})
	g.table = must(session.NewTable(g.shared, g.loop.Loop, 64))
	meter := transit.New(self.Name, self.Epoch, clock.Now)
	g.broker = broker.New(broker.Config{Loops: loops{g.loop}, Router: users, Messages: messages, Receipts: g.shared.Receipts, Knobs: k.broker,
		Clock: clock.Now, Transit: meter, Fleet: g.fleet})
	g.fleet.Attach(users, relay{g.broker.NewRelay(), g}, meter)
	return g
}

// loops implements broker.Loops.
type loops struct{ loop reactor.Stepped }

func (loops) Count() int                              { return 1 }
func (loops) Ended(int) bool                          { return false }
func (loops) Flush(int)                               {}
func (l loops) Post(_ int, items []reactor.Item) int  { return l.loop.Queue(items) }
func (l loops) Queue(_ int, items []reactor.Item) int { return l.loop.Queue(items) }

// relay leaves its tasks for Settle.
type relay struct {
	*broker.Relay
	g *gateway
}

func (relay) Start()                         {}
func (r relay) Add(task func())              { r.g.tasks = append(r.g.tasks, task) }
func (r relay) AddToLane(_ int, task func()) { r.Add(task) }

func (g *gateway) after(d time.Duration, do func()) { g.w.After(d, func() { g.process.Do(do) }) }

func (g *gateway) SetLinks(links map[string]*link.Link) { g.fleet.SetLinks(links) }

func (g *gateway) Deliver(t routing.Ticket, messages []routing.Message) {
	for _, m := range messages {
		g.w.trace("node %d gets %q", g.process.Index(), m.Body)
	}
	g.Host.Deliver(t, messages)
}

func (g *gateway) Tick() {
	g.events = append(g.events, g.table.Tick)
	g.inbox.catchUp()
	g.ticks++
	if g.ticks%4 == 0 {
		g.shared.Router.Expire()
	}
}

func (g *gateway) Settle() {
	for busy := false; busy || len(g.tasks)+len(g.events) > 0 || g.loop.Inbox() > 0; {
		tasks := g.tasks
		g.tasks = nil
		for _, task := range tasks {
			task()
		}
		written := g.table.Parts().Conns.Totals.Writes
		busy = g.loop.Step(g.table, func() {
			events := g.events
			g.events = nil
			for _, event := range events {
				event()
			}
		})
		g.fleet.Step()
		if g.table.Parts().Conns.Totals.Writes != written {
			g.readAll()
		}
	}
}

func (g *gateway) readAll() {
	for _, c := range g.connections {
		c.read()
	}
}

// accept gives the node its end of a connection, on which the request has been written.
func (g *gateway) accept(c *connection, fd int) {
	g.events = append(g.events, func() {
		c.handle, _ = g.table.Open(fd, netip.MustParseAddrPort("192.0.2.1:1"), &reactor.Listener{})
		g.table.Ready(c.handle, unix.EPOLLIN)
	})
}

// hangUp lets the node notice that a client has left.
func (g *gateway) hangUp(c *connection) {
	g.events = append(g.events, func() {
		g.w.closeSocket(c)
		g.table.Ready(c.handle, unix.EPOLLIN|unix.EPOLLRDHUP)
	})
}

// Drain follows Node.shutDown. The clients leave at random times within the window.
func (g *gateway) Drain(then func()) {
	const window = time.Second
	g.draining = true
	if !g.fleet.HasStandbys() {
		g.shared.Router.End()
	}
	for _, c := range g.connections {
		g.w.After(g.w.upTo(window), func() { c.leave(0) })
	}
	g.process.Poll(func() bool { return len(g.connections) == 0 }, func() {
		g.process.Poll(g.fleet.PassOn(), func() {
			g.shared.Router.End()
			then()
		})
	})
}

// Stop ends the process. Its clients notice that at once.
func (g *gateway) Stop() {
	g.w.forget(g)
	for len(g.connections) > 0 {
		g.connections[0].end()
		g.w.closeSocket(g.connections[0])
	}
	g.table.CutOff()
	g.w.retired = append(g.w.retired, g)
}

func (g *gateway) free() error {
	return errors.Join(g.shared.Router.Close(), g.table.Close(), g.shared.Messages.Close())
}
