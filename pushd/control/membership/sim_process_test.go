package membership

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
	"github.com/pushfleet/pushfleet/internal/config/agent"
	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/internal/timing/signal"
	"github.com/pushfleet/pushfleet/pushd/cluster/address"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/storelife"
)

// process is one run of a node: a real Member, and the model of everything that the Member uses.
type process struct {
	w       *world
	h       *host
	member  *Member
	started time.Time

	me            keeperapi.Peer
	list          signal.Signal[*keeperapi.Peers]
	announcements int
	nameTaken     string
	seen          *keeperapi.Peers // by the last check

	open     int           // the number of copies of the store that it serves
	opened   engine.Config // of the last engine
	listens  bool          // it holds a reservation of the replica's port
	position uint64
	rebuild  atomic.Bool // the result of CanBeRebuilt
	caughtUp chan struct{}
	pending  func() // work that the Member has started in the background
	mortal   bool   // it may crash now
	leaving  bool
}

// crash is the panic that ends a process.
type crash struct{}

func (w *world) start(h *host) {
	w.stop(h)
	h.up = true
	h.told = new(*h.told)
	h.told.Current = false
	if h.disk.data == keeperapi.DataNone {
		h.disk = disk{Label: storelife.Label{Dir: w.newID()}}
	}
	p := &process{w: w, h: h, started: time.Now(), me: keeperapi.Peer{ID: h.name, Epoch: w.newID()}, caughtUp: make(chan struct{})}
	p.list.Set(h.told)
	h.process = p

	node := &config.Config{Settings: nodeconfig.Settings{NodeName: h.name, StateDir: w.dir}}
	node.Fleet.Inbox = h.inbox
	node.Fleet.Advertise = h.name
	node.Keeper.Addresses = []string{"keeper"}
	if h.joined {
		node.Keeper.IdentityDir = w.dir
	}
	p.member = newMember(Config{Node: node, Log: slog.New(slog.DiscardHandler), Leaving: func() (_, _ bool) { return p.leaving, false }})
	p.member.follower = p
	p.member.peers = p
	p.member.SetMessages(p)
	s := p.member.supervisor
	s.follower = p
	s.peers = p
	s.reaches = func(node string) bool { return w.host(node).up }
	s.system = system{open: p.openEngine, recover: p.recoverStore, reserve: p.reserve, dial: p.dial, spawn: func(work func()) { p.pending = work }}
	files := modelFiles{process: p}
	s.dir.files = files
	s.dir.store.Format = files
	s.dir.readFile = files.readFile
	s.dir.writeFile = files.writeFile
	s.dir.canCopy = func(string) bool { return true }
	s.dir.removeAll = files.removeAll
	p.member.Use(s.reportProgress)
	p.member.Inherit()
	s.beginLifeCycle()
}

// stop ends a process at once. Its pending work is never done.
func (w *world) stop(h *host) {
	if h.up {
		h.member.supervisor.endUsers()
		h.open = 0
		h.up = false
		h.connected = false
	}
}

// shutDown is stop without a crash.
func (w *world) shutDown(h *host) {
	if p := h.process; h.up {
		p.leaving = true
		p.mayCrashIn(func() {
			p.finishWork()
			p.member.supervisor.endLifeCycle()
		})
	}
	w.stop(h)
}

// act takes the place of the loop in Member.run, so that the seed decides the order of all events.
func (p *process) act() {
	const checksMax = 30
	s := p.member.supervisor
	p.mayCrashIn(func() {
		for range checksMax {
			if p.seen != p.h.told {
				s.life.retryNow()
			}
			p.seen = p.h.told
			p.member.check(context.Background(), p.seen)
			synctest.Wait()
			p.w.fault = cmp.Or(p.w.fault, p.checkEngine())
			if p.pending == nil || p.h.slow && p.w.rand.IntN(3) > 0 {
				return
			}
			p.finishWork()
		}
		p.w.fault = fmt.Errorf("the life cycle of %s does not come to rest", p.h.name)
	})
	d := p.h.disk
	p.rebuild.Store(d.damaged && p.open == 3 || d.unreadable && p.open == 0 && len(p.w.cluster(p.h)) == 2)
}

// checkEngine compares what the Member has told its engine and the keepers with the record that it has just seen.
func (p *process) checkEngine() error {
	e, store := p.member.Engine(), p.seen.Record.Of("")
	if growing := p.open == 3 && p.h.disk.data == keeperapi.DataGrowing; growing && !p.me.Brings {
		return fmt.Errorf("%s does not announce that it has messages for the new replicas", p.h.name)
	}
	if e == nil || storeplan.Undecided(store) {
		return nil
	}
	isRecorded := func(name string) bool {
		r, recorded := store.On(name)
		return recorded && r.From == ""
	}
	peers, _ := e.Peers()
	for _, peer := range slices.Concat(peers, []keeperapi.Peer{{ID: p.h.name, Inbox: p.open}}) {
		switch {
		case peer.Inbox == 0 || e.Held():
		case !isRecorded(peer.ID):
			return fmt.Errorf("%s may use the unrecorded store on %s", p.h.name, peer.ID)
		case store.Source != "" && peer.ID != p.h.name:
			return fmt.Errorf("%s may use the replica on %s while the store grows", p.h.name, peer.ID)
		}
	}
	return nil
}

func (p *process) finishWork() {
	if work := p.pending; work != nil {
		p.pending = nil
		work()
	}
}

func (p *process) mayCrashIn(work func()) {
	p.mortal = p.w.crashes
	defer func() {
		p.mortal = false
		switch cause := recover(); cause {
		case nil:
		case crash{}:
			p.w.start(p.h)
		default:
			panic(cause)
		}
	}()
	work()
}

// did follows each effect of the Member. The keepers may hear from the node at that point, and the node may crash.
func (p *process) did(action string) {
	w, h := p.w, p.h
	w.actions[action]++
	if h.connected && w.rand.IntN(4) == 0 {
		w.talk(h)
	}
	if p.mortal && w.rand.IntN(90) == 0 {
		w.note("%s crashes after the action %q", h.name, action)
		panic(crash{})
	}
}

// didWhileClosed is did for an action that needs the directory for itself.
func (p *process) didWhileClosed(action string) {
	if p.open > 0 || p.pending != nil {
		p.w.fault = fmt.Errorf("%s takes the action %q while its store is in use", p.h.name, action)
	}
	p.did(action)
}

func (p *process) openEngine(_ context.Context, cfg engine.Config) (*engine.Engine, replica, error) {
	if p.h.portRaces > 0 {
		p.h.portRaces--
		return nil, nil, engine.ErrPortTaken
	}
	if d := &p.h.disk; cfg.Store != nil {
		copies := 1
		if cfg.Store.Copies != "" {
			copies = 3
		}
		if copies == 3 && d.data == keeperapi.DataSingle {
			p.w.fault = fmt.Errorf("%s opens a replica before its label can outlast the single store", p.h.name)
		}
		if cfg.Store.Opening != nil {
			cfg.Store.Opening()
		}
		if copies == 3 && d.unreadable {
			p.did("fail to open")
			return nil, nil, engine.ErrUnreadable
		}
		p.didWhileClosed("open")
		p.open = copies
	}
	p.opened = cfg
	return &engine.Engine{Transport: &engine.Transport{}}, p, nil
}

func (p *process) recoverStore(*engine.Recovery, context.Context, engine.Config) error {
	p.didWhileClosed("recover")
	return nil
}

func (p *process) CanBeRebuilt(context.Context) bool { return p.rebuild.Load() }
func (p *process) DamageCount() uint64               { return p.opened.DamageCount }
func (p *process) OwnPosition() uint64               { return p.position }

func (p *process) Close(ctx context.Context) error {
	if ctx.Err() != nil {
		p.w.fault = fmt.Errorf("%s leaves its server no time to write its files", p.h.name)
	}
	p.open = 0
	p.did("close")
	return nil
}

func (p *process) AwaitComplete(ctx context.Context, _ *engine.Replica) error {
	select {
	case <-p.caughtUp:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// catchUp ends a waiting call of AwaitComplete.
func (p *process) catchUp() {
	select {
	case p.caughtUp <- struct{}{}:
	default:
	}
}

// port is a reserved port.
type port struct {
	net.Listener
	listens *bool
}

func (p port) Close() error {
	*p.listens = false
	return nil
}

func (p *process) reserve(at address.Endpoint, host, _ string, _ bool, _ *slog.Logger) (*address.Reservation, error) {
	listens := new(true)
	if at.Flag == "--fleet-replica" {
		p.listens = true
		listens = &p.listens
	}
	return &address.Reservation{Listener: port{listens: listens}, Advertised: host}, nil
}

func (p *process) dial(_ context.Context, _, name string) (net.Conn, error) {
	if to := p.w.host(name); !to.up || to.firewalled || !to.listens && to.open != 3 {
		return nil, syscall.ECONNREFUSED
	}
	c, _ := net.Pipe()
	return c, nil
}

func (p *process) Others() (*keeperapi.Peers, <-chan struct{}) { return p.list.Get() }
func (p *process) Known() (keeperapi.Peer, string)             { return p.me, p.h.told.Secret }
func (p *process) Last() (_, _ string)                         { return p.me.Address, p.me.Copies }
func (p *process) Describe(edit func(*keeperapi.Peer))         { edit(&p.me) }
func (p *process) Read()                                       {}

func (p *process) Announce(edit func(*keeperapi.Peer)) {
	if p.announcements++; p.announcements > 100_000 { // each action of the life cycle begins with one
		panic(p.h.name + " repeats an action without end")
	}
	old := p.me
	edit(&p.me)
	if p.me != old {
		p.did("announce")
	}
}

func (p *process) MoveTo(at, copies string) {
	p.me.Address = at
	p.me.Copies = copies
}

func (p *process) Session() agent.State {
	return agent.State{Connected: p.h.connected, NameTaken: p.nameTaken}
}

func (p *process) State() pushdapi.Follow {
	return pushdapi.Follow{Connected: p.h.connected, Since: time.Since(p.started).Seconds()}
}
