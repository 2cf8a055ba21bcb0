// Package drain moves clients to other nodes at a limited rate, while their node keeps serving.
package drain

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/text/units"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

// Config has the dependencies of a Drainer.
type Config struct {
	Node    string
	Life    *lifecycle.State
	Loops   *figures.Loops
	Clients func() int64          // the number of connected clients
	Notice  *knob.Duration        // how long a client has to leave
	Prepare func(context.Context) // runs before the first client is asked
	// LoginWait asks other nodes how long a login would wait there.
	LoginWait func(context.Context) time.Duration
	Note      func(timeline.Event)
	Log       *slog.Logger
}

// Drainer runs at most one drain at a time. Its methods may be called from any goroutine.
type Drainer struct {
	c     Config
	mu    sync.Mutex
	order *order // nil if no drain is running

	evacuation *order // see Evacuate
}

// New returns a Drainer with no drain running.
func New(c Config) *Drainer { return &Drainer{c: c} }

// order is one drain. Only asked changes, under the mutex.
type order struct {
	pushdapi.DrainOrder
	notice func() time.Duration // how long a client has to leave
	begin  time.Time
	of     int64
	asked  int64
	stop   context.CancelFunc
	ended  chan struct{}
	slowed atomic.Bool // see watchOthers
}

// interval is how often some clients are asked to leave. If a loop was late, at most a second's worth is made up
// for.
const interval = 50 * time.Millisecond

// Drain begins to move all clients, or as many as the order says. If a drain is running, nothing changes. by names
// the caller in the timeline. It fails unless the node serves.
func (d *Drainer) Drain(by string, o pushdapi.DrainOrder) (pushdapi.Drain, error) {
	life := d.c.Life
	if !life.TryLock() { // a successor would not continue the drain
		return pushdapi.Drain{}, &pushdapi.Error{Status: http.StatusConflict, Code: "upgrade", Message: "an upgrade is in progress: try again when it has finished"}
	}
	defer life.Unlock()
	if p := life.Phase(); p != lifecycle.Serving {
		return pushdapi.Drain{}, &pushdapi.Error{Status: http.StatusConflict, Code: "state", Message: "the node is " + p.String() + " and cannot start a gradual drain"}
	}
	return d.start(by, o), nil
}

func (d *Drainer) start(by string, o pushdapi.DrainOrder) pushdapi.Drain {
	d.mu.Lock()
	again := d.order != nil
	if !again {
		o.Rate = cmp.Or(o.Rate, pushdapi.DrainRate)
		ctx, stop := context.WithCancel(context.Background())
		d.order = &order{DrainOrder: o, notice: d.c.Notice.Get, begin: time.Now(), of: d.c.Clients(), stop: stop, ended: make(chan struct{})}
		if o.Connections > 0 {
			d.order.of = min(o.Connections, d.order.of)
		}
		go d.watchOthers(ctx, d.order) // ends with ctx
		go d.run(ctx, d.order)         // ended by Stop, or by the last client of a rebalance
		d.c.Log.Info("asking clients to reconnect to other nodes", "connections", d.order.of, "rate", o.Rate)
		text := "drain started"
		if o.Connections > 0 {
			text = "rebalance started"
		}
		d.c.Note(timeline.Event{Kind: timeline.KindDrain, Text: text, Detail: units.Plural(d.order.of, "client") + " to move", By: by})
	}
	d.mu.Unlock()
	now := d.Draining()
	now.Again = again
	return now
}

// Undrain ends a drain and returns its last state. Clients that were already asked still leave.
func (d *Drainer) Undrain(by string) pushdapi.Drain {
	was := d.Draining()
	if d.Stop() {
		d.c.Log.Info("stopped moving clients to other nodes", "asked", was.Asked, "connections", was.Connections)
		d.c.Note(timeline.Event{Kind: timeline.KindDrain, Text: "drain ended", Detail: units.Plural(was.Connections, "client") + " still connected", By: by})
	}
	return was
}

// Stop ends a drain without logging it, and returns when no more clients are asked to leave. It reports whether a
// drain was running.
func (d *Drainer) Stop() (had bool) {
	d.Evacuate(false)
	d.mu.Lock()
	o := d.order
	d.order = nil
	d.mu.Unlock()
	if o == nil {
		return false
	}
	o.stop()
	<-o.ended
	return true
}

// Draining returns the progress of the drain.
func (d *Drainer) Draining() pushdapi.Drain {
	now := pushdapi.Drain{Node: d.c.Node, State: pushdapi.DrainNone, Connections: d.c.Clients()}
	d.mu.Lock()
	defer d.mu.Unlock()
	if o := d.order; o != nil {
		now.State, now.Rate, now.Of, now.Asked, now.Seconds = pushdapi.DrainAll, o.currentRate(), o.of, o.asked, time.Since(o.begin).Seconds()
		if o.Connections > 0 {
			now.State = pushdapi.DrainSome
		}
	}
	return now
}

// All reports whether all clients are being moved. The node is then not ready.
func (d *Drainer) All() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.order != nil && d.order.Connections == 0
}

// Ready returns why the node accepts no clients, or nil.
func (d *Drainer) Ready() error {
	if err := d.c.Life.Ready(); err != nil {
		return err
	}
	if d.All() {
		return errors.New("node is draining: run pushctl undrain to accept clients again")
	}
	return nil
}

// Phase returns the phase that the node reports, which is also lifecycle.Draining while all clients are being moved.
func (d *Drainer) Phase() lifecycle.Phase {
	p := d.c.Life.Phase()
	if p == lifecycle.Serving && d.All() {
		return lifecycle.Draining
	}
	return p
}

// run asks clients to leave at the rate of an order, until the order is done or ctx ends.
func (d *Drainer) run(ctx context.Context, o *order) {
	defer close(o.ended)
	defer o.stop()
	if d.c.Prepare(ctx); ctx.Err() != nil {
		return
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for last, due, first := time.Now(), 1.0, 0; ; first++ {
		asked := d.askToLeave(ctx, first, d.share(o, int(due)), o.notice())
		due -= float64(asked)
		d.mu.Lock()
		o.asked += int64(asked)
		if done := o.Connections > 0 && (o.asked >= o.of || d.c.Clients() == 0); done && d.order == o {
			d.order = nil
		}
		on := d.order == o || d.evacuation == o
		d.mu.Unlock()
		if !on {
			return
		}
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			due = math.Min(due+o.currentRate()*now.Sub(last).Seconds(), math.Max(1, o.Rate))
			last = now
		}
	}
}

// A client that has left but cannot log in elsewhere gets a gap, although this node could still serve it. So a drain
// slows down while logins wait on other nodes. It never stops, because the operator needs the node.
const (
	loginWaitMax = time.Second
	slowedShare  = 0.1 // of the order's rate
)

// watchOthers slows an order down while logins wait on other nodes.
func (d *Drainer) watchOthers(ctx context.Context, o *order) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(loginWaitMax / 2):
			o.slowed.Store(d.c.LoginWait(ctx) > loginWaitMax)
		}
	}
}

func (o *order) currentRate() float64 {
	if o.slowed.Load() {
		return o.Rate * slowedShare
	}
	return o.Rate
}

// share limits the number of clients that are due to the remainder of the order.
func (d *Drainer) share(o *order, due int) int {
	if o.Connections == 0 {
		return due
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return int(min(int64(due), o.of-o.asked))
}

// askToLeave asks up to due clients, spread over the loops from the index first.
func (d *Drainer) askToLeave(ctx context.Context, first, due int, notice time.Duration) (asked int) {
	loops := d.c.Loops.All
	for i := range len(loops) {
		left := len(loops) - i
		share := (due - asked + left - 1) / left
		if share <= 0 {
			continue
		}
		w, got := loops[(first+i)%len(loops)], 0
		if w.Loop.Do(ctx, func() { got = w.Table.SendAway(share, notice) }) == nil {
			asked += got
		}
	}
	return asked
}
