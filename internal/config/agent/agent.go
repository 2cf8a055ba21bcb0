// Package agent is what a Go program needs to obey keepers: it holds a session
// with them, puts the values that they commit into the program's knobs, and
// keeps on its own, with every keeper dead, what was agreed: deadlines, guards,
// the last known good on disk, and the way back from a value that kills the
// process.
package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/text/quantity"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// Config is what an agent needs. ID and Registry must be given.
type Config struct {
	Client   *keeperapi.Client // nil: no keepers, the last known good only
	Registry *knob.Registry    // with all knobs declared and the configuration's values set

	ID      string            // of this node in the fleet
	Epoch   string            // of this start of the process
	Address string            // where operators reach the node
	Version string            // of the build
	Labels  map[string]string // what groups of knobs go by
	Dir     string            // holds the last known good; "" keeps none
	Log     *slog.Logger      // nil: silent

	// Successor says that the process which has written the last known good is alive, and
	// makes way for this one.
	Successor bool

	// Figures are what guards may ask for, by name; nil for none. Times are
	// in seconds, shares in percent. It is called often, from several
	// goroutines, and must be quick; it may call State.
	Figures func() map[string]float64
	// Harms returns how the node's users fare, which the keepers compare in a rollout; nil for none. It must be quick.
	Harms func() []keeperapi.Harm
	// Problems returns the node's problems, likewise.
	Problems func() []keeperapi.Problem
	// Dimension says which units a new guard may use for a figure; nil allows all units.
	Dimension func(figure string) quantity.Dimension
	// Status is how the node feels, in one word, and its load, at most 32
	// figures, for lists of nodes; nil for "serving".
	Status func() (health string, load map[string]float64)

	// Vet may refuse a change before it is committed; nil accepts all. See keeperapi.Check for limited.
	Vet func(values map[string]string, limited []string) error
	// Warn describes the clients that a change would cut off; it may be nil.
	Warn func(values map[string]string) []string
	// Lockouts gives keeperapi.Checked.Lockouts; it may be nil.
	Lockouts func(changes []knob.Change) []keeperapi.Refusal

	// Tokens hold the tokens of people and programs, for a node that lets them
	// in itself; nil: keepers send none.
	Tokens Tokens

	// Peers hold what keepers tell of the other nodes; nil: they tell nothing.
	Peers Peers

	// Documents holds the content of the registry's knob.Document values; nil if it has none.
	Documents Documents

	GuardEvery     time.Duration // between looks at guards; 0 = 250 ms
	Probation      time.Duration // a process that dies sooner after a change comes back without it; 0 = 10 s
	CanaryPatience time.Duration // a canary's value lasts so long without keepers; 0 = 30 s

	// OnStart is called once when Run begins, with the last known good in
	// force and before any keeper is asked; OnStop once when Run ends.
	// OnChange is called after each transaction that changed a value, sorted
	// by name. None may block; all may call State and the registry.
	OnStart  func()
	OnStop   func()
	OnChange func([]knob.Change)
	// OnRevert is called when the node reverts knobs after a failed guard, a crash or the loss of its keepers. It must not block.
	OnRevert func(knobs, why string)
}

// Tokens is who keeps the tokens that keepers send, over restarts too. Its
// methods are called from the goroutine of the session.
type Tokens interface {
	Hash() string // keeperapi.TokensHash of those that it has
	Take([]keeperapi.Token)
	Used() map[string]keeperapi.TokenUse // the last, at most keeperapi.UsedMax
}

// Peers is who keeps what keepers tell of other nodes, over restarts too. Its methods
// are called from the goroutine of the session.
type Peers interface {
	Known() (me keeperapi.Peer, secret string)      // see keeperapi.Hello
	Stores() (map[string]string, *keeperapi.Stores) // likewise
	Take(keeperapi.Peers)
}

// Defaults of Config.
const (
	guardEvery     = 250 * time.Millisecond
	probation      = 10 * time.Second
	canaryPatience = 30 * time.Second
)

func (c *Config) complete() error {
	if c.ID == "" || c.Registry == nil {
		return errors.New("cannot create the knob agent: Config.ID and Config.Registry are required")
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.OnRevert == nil {
		c.OnRevert = func(string, string) {}
	}
	for d, def := range map[*time.Duration]time.Duration{
		&c.GuardEvery: guardEvery, &c.Probation: probation, &c.CanaryPatience: canaryPatience,
	} {
		if *d <= 0 {
			*d = def
		}
	}
	return nil
}

// session is what the agent asks of keeperapi.Session.
type session interface {
	Run(context.Context) error
	Say(keeperapi.NodeFrame)
	State() (leader string, connected bool, since time.Time)
}

// Agent obeys keepers. Make it with New and run it once.
type Agent struct {
	cfg      Config
	session  session // nil without keepers
	own      own     // the node without keepers
	started  time.Time
	lastGood string
	wake     chan struct{} // see tickSoon

	view atomic.Pointer[State]

	moving sync.Mutex // keeps the reports of Moved in order

	mu      sync.Mutex // held for whole operations, so that callbacks are in order
	book    book
	proven  book              // what is on disk as the generation before
	proved  bool              // the book has values that proven lacks
	put     map[string]target // what the agent has put into the registry, by name
	seen    map[string]string // the values in the registry at revision looked
	looked  uint64
	unsaved bool              // the book differs from the disk
	saveAt  time.Time         // not before, after the disk has failed
	retryAt time.Time         // when to take again what the disk did not let; zero = nothing
	stuck   map[string]string // what the registry did not take of what follows by itself
	drifted []keeperapi.Drift // as last said
	changes []knob.Change     // of this operation

	connectedOnce bool // a hello was sent, so no predecessor uses the state directory any more
}

// New reads the last known good from disk and puts it in force, before any
// keeper is asked. An error is one of the Config: damaged files are logged and
// do without.
func New(cfg Config) (*Agent, error) {
	var open func(keeperapi.Handler) session
	if c := cfg.Client; c != nil {
		open = func(h keeperapi.Handler) session { return c.NewSession(h, cfg.Log) }
	}
	return build(cfg, open)
}

// build is New with any session.
func build(cfg Config, open func(keeperapi.Handler) session) (*Agent, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	now := time.Now()
	a := &Agent{cfg: cfg, own: ownOf(cfg.Registry.List()), started: now, wake: make(chan struct{}, 1),
		put: map[string]target{}, stuck: map[string]string{}}
	a.book, a.proven = book{}.clone(), book{}.clone()
	if open != nil {
		a.session = open(handler{a})
	}
	if cfg.Dir != "" {
		if err := os.MkdirAll(cfg.Dir, 0o750); err != nil {
			return nil, fmt.Errorf("cannot use the directory for last known good knob values: %w: create the directory or choose another one", err)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.recall(now)
	a.own.begin(cfg.Registry)
	a.finish(now)
	cfg.Registry.OnAnyChange(a.tickSoon) // the keepers must know of a local value before somebody asks them
	return a, nil
}

// Run keeps a session with the keepers, and everything that was agreed, until
// ctx is done; then it says goodbye, and the values that are in force count as
// good. It is called once. An error means that there can be no session; the
// values stay in force.
func (a *Agent) Run(ctx context.Context) error {
	call(a.cfg.OnStart)
	defer call(a.cfg.OnStop)
	defer a.stop()
	if a.session == nil {
		a.keep(ctx)
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var watch sync.WaitGroup
	watch.Go(func() { a.keep(ctx) }) // ends with ctx
	err := a.session.Run(ctx)
	cancel()
	watch.Wait()
	return err
}

func call(f func()) {
	if f != nil {
		f()
	}
}

// keep looks at guards, deadlines and the node's own changes until ctx ends.
func (a *Agent) keep(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
			timer.Reset(a.tick(time.Now()))
		case <-a.wake:
			timer.Reset(a.tick(time.Now()))
		}
	}
}

// tickSoon starts the next tick without waiting for its timer.
func (a *Agent) tickSoon() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// tick does what is due and returns when to look again.
func (a *Agent) tick(now time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.look()
	if a.book.advance(now) {
		a.unsaved = true
	}
	a.watchGuards(now)
	a.watchSilence(now)
	a.settle(now)
	a.proveBook(now)
	a.retry(now)
	if a.unsaved && !now.Before(a.saveAt) {
		_ = a.save(now) // was logged, and is tried again
	}
	a.finish(now)
	again := pulse.Until(a.cfg.GuardEvery)
	if next := a.book.next(now); !next.IsZero() {
		again = min(again, next.Sub(now))
	}
	return again
}

// finish ends an operation: it tells keepers, pages and the program.
func (a *Agent) finish(now time.Time) {
	if a.adoptKnobs() {
		a.settle(now)
	}
	a.forget()
	a.tell(now)
	a.publish()
	if changes := a.changes; len(changes) > 0 {
		a.changes = nil
		if a.cfg.OnChange != nil {
			a.cfg.OnChange(changes)
		}
	}
}

// stop leaves the book on disk as good: the process ends in good order.
func (a *Agent) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	if (a.book.prove(now) || a.unsaved) && a.save(now) != nil { // was logged
		a.touch(inOrder())
	}
	a.publish()
}

// Moved tells the keepers that Peers know this node otherwise than before.
func (a *Agent) Moved() {
	if a.cfg.Peers != nil {
		a.moving.Lock()
		defer a.moving.Unlock()
		me, _ := a.cfg.Peers.Known()
		a.say(keeperapi.NodeFrame{Peer: &me})
	}
}

// State is how an agent does, for pages and metrics.
type State struct {
	Leader    string    // the keeper that leads, or did when last heard of
	Connected bool      // has a session with it
	Since     time.Time // that Connected is so; without keepers since the start

	Cluster   string // of the keepers, as last known
	Err       error  // why there is no session
	NameTaken string // the keepers' refusal of the node's name, until they accept it

	Revision  uint64            // last one offered
	Ack       keeperapi.Ack     // what the keepers were answered
	Drift     []keeperapi.Drift // what the node holds otherwise than it should, by knob
	Held      int               // knobs that the keepers say something about
	LastGood  string            // the file that the process began with, "" for none
	Probation bool              // a change is younger than Config.Probation
}

// State returns how the agent does. It never waits and may be called from
// callbacks.
func (a *Agent) State() State {
	s := *a.view.Load()
	s.Since = a.started
	if a.session != nil {
		s.Leader, s.Connected, s.Since = a.session.State()
	}
	if live, ok := a.session.(*keeperapi.Session); ok {
		s.Err, s.NameTaken = live.Err(), live.NameTaken()
	}
	return s
}

func (a *Agent) publish() {
	a.view.Store(&State{Cluster: a.book.cluster, Revision: a.book.revision, Ack: a.book.ack, Drift: a.drifted, Held: len(a.book.items),
		LastGood: a.lastGood, Probation: a.book.onProbation()})
}

// tell says the drift when it has changed.
func (a *Agent) tell(now time.Time) {
	list := a.drift(now)
	if slices.Equal(list, a.drifted) {
		return
	}
	a.drifted = list
	a.say(keeperapi.NodeFrame{Drift: &keeperapi.Drifts{List: list}})
}

// drift lists what the node holds otherwise than it should, by knob.
func (a *Agent) drift(now time.Time) (list []keeperapi.Drift) {
	for name, it := range a.book.items {
		if !a.own.declares(name) || it.local && it.itsOwn() {
			continue
		}
		want, _ := a.own.text(name, &it.want, it.want.at(now))
		d := keeperapi.Drift{Node: a.cfg.ID, Knob: name, Want: want, Have: a.seen[name], Reason: it.reason}
		if it.local {
			d.Reason = keeperapi.DriftLocal
		}
		if d.Reason == "" && a.book.orphan(name, now) != "" {
			d.Reason = keeperapi.DriftOrphaned
		}
		if d.Reason == "" { // it could not be put
			d.Reason = keeperapi.DriftNacked
		}
		if d.Want != d.Have {
			list = append(list, d)
		}
	}
	for name, base := range a.own.base { // nobody else speaks of it, but operators take the fleet to be alike
		if it, spoken := a.book.items[name]; (!spoken || it.local && it.itsOwn()) && a.seen[name] != base.Value {
			list = append(list, keeperapi.Drift{Node: a.cfg.ID, Knob: name, Want: base.Value, Have: a.seen[name], Reason: keeperapi.DriftLocal})
		}
	}
	for name, began := range a.own.atStart {
		if in := a.seen[name]; began != in && a.fleets(name) {
			list = append(list, keeperapi.Drift{Node: a.cfg.ID, Knob: name, Want: in, Have: began, Reason: keeperapi.DriftRestart})
		}
	}
	slices.SortFunc(list, func(x, y keeperapi.Drift) int { return strings.Compare(x.Knob, y.Knob) })
	return list
}

// fleets tells whether a knob's value in the registry is no local one.
func (a *Agent) fleets(name string) bool {
	it, spoken := a.book.items[name]
	return spoken && !it.local || a.seen[name] == a.own.base[name].Value
}
