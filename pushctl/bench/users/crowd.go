package users

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// Options describe a crowd.
type Options struct {
	Gateway Gateway
	Swarm   swarm.Options // Conns is the number of users, and Protos their transports
	// Ramp is the number of users who arrive each second. With 0, one arrives whenever fewer than rushWidth are logging in.
	Ramp float64
	// Traffic multiplies the rates of messages.
	Traffic float64
	// Stored makes one direct message in eleven a stored one. Without it, that message is ordinary.
	Stored bool
	// Patience, if set, makes the clients give up an attempt after this time, and ignore the servers' advice.
	Patience time.Duration
	// Asleep is the share of the WebSocket clients that Sleep affects.
	Asleep float64
}

const rushWidth = 100

// Totals count from the start of the run, except for Connected and Missing. Connected includes the sleeping clients.
type Totals struct {
	Connected int64
	Missing   int64                     // users who want to be connected, or have yet to arrive
	Ended     int64                     // EventSources that an error status has ended for good
	Waits     [push.ProtoCount]hist.Log // from the loss of a connection to the next hello

	Attempts, Logins, Timeouts, Refusals int64
	Rejections                           int64            // the refusals that are not for lack of time
	Failures                             map[string]int64 // attempts without a login, by reason

	Published, Received          int64
	Gaps                         int64
	Repeated, Reordered, Foreign int64
	PublishFailures              map[string]int64
	Latency                      hist.Log // of messages to clients that were already connected
}

// Crowd runs the users and their back end.
type Crowd struct {
	options Options
	swarm   *swarm.Swarm
	start   time.Time
	running sync.WaitGroup

	mu sync.Mutex // taken inside the swarm's hooks
	*ledger
	clients []client
	timers  timers
	arrived int
	trying  int // attempts under way
	ready   []bool
	quiet   bool // nobody leaves, and nothing is published
	totals  Totals
	rng     *rand.Rand
	err     error
}

// New prepares a crowd. Its error says what the machine lacks.
func New(o Options) (*Crowd, error) {
	c := &Crowd{options: o, rng: rand.New(rand.NewPCG(1, 2)), ready: make([]bool, o.Gateway.Nodes())}
	o.Swarm.Manual, o.Swarm.HandshakesMax, o.Swarm.HandshakeTimeout = true, o.Swarm.Conns, time.Hour // the clients have their own
	o.Swarm.Hooks = swarm.Hooks{Open: c.opened, Message: c.read, Closed: c.ended, Failed: c.ended, Retry: c.advised, NextPoll: c.nextPoll}
	var err error
	c.swarm, err = swarm.New(o.Swarm)
	if errors.Is(err, swarm.ErrNeedsUnshare) {
		o.Swarm.Unshare = true
		c.swarm, err = swarm.New(o.Swarm)
	}
	if err != nil {
		return nil, err
	}
	prefix := "bench-" + strconv.FormatUint(rand.Uint64N(36*36*36*36), 36) + "-"
	c.ledger = newLedger(newPopulation(prefix, o.Swarm.Conns, c.rng))
	c.clients = make([]client, o.Swarm.Conns)
	for user := range c.clients {
		c.clients[user].Proto = swarm.Transport(o.Swarm.Protos, user)
	}
	c.totals = Totals{Missing: int64(o.Swarm.Conns), Failures: map[string]int64{}, PublishFailures: map[string]int64{}}
	for node := range c.ready {
		c.ready[node] = true
	}
	return c, nil
}

// Plan returns what the connections need.
func (c *Crowd) Plan() swarm.Plan { return c.swarm.Plan() }

// Start lets the users arrive. The caller must call stop, which closes all connections and returns the crowd's own failure.
func (c *Crowd) Start(ctx context.Context) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	c.start = time.Now()
	c.swarm.Start(ctx)
	c.every(ctx, 5*time.Millisecond, c.runTimers)
	backend := newBackend(c)
	c.every(ctx, batchEvery, func() { backend.publish(ctx) })
	for node := range c.ready {
		c.every(ctx, time.Second, func() {
			ready := c.options.Gateway.Ready(ctx, node)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.ready[node] = ready
		})
	}
	return func() error {
		cancel()
		c.running.Wait()
		return errors.Join(c.swarm.Close(), c.err)
	}
}

func (c *Crowd) every(ctx context.Context, interval time.Duration, f func()) {
	c.running.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				f()
			}
		}
	})
}

func (c *Crowd) now() time.Duration { return time.Since(c.start) }

// pickNode chooses a ready node at random, as a load balancer does, or any node if none is ready.
func (c *Crowd) pickNode() int {
	chosen, seen := c.rng.IntN(len(c.ready)), 0
	for node, ready := range c.ready {
		if ready {
			if seen++; c.rng.IntN(seen) == 0 {
				chosen = node
			}
		}
	}
	return chosen
}

// Totals returns the counts so far.
func (c *Crowd) Totals() Totals {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.totals
	t.Failures, t.PublishFailures = maps.Clone(t.Failures), maps.Clone(t.PublishFailures)
	return t
}

// cutRate is the connections per second that the clients can break and reopen on one core, without delaying the
// messages of the others.
const cutRate = 4000

// Cut breaks the connections of a random share of the users, and returns the time that this will take.
func (c *Crowd) Cut(share float64) (takes time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for user := range c.clients {
		if c.clients[user].state == connected && c.rng.Float64() < share {
			takes += time.Second / cutRate
			c.enter(user, connected, takes)
			c.clients[user].cut = true
		}
	}
	return takes
}

// Quiet stops the back end, and the users who would leave. It wakes the sleeping clients.
func (c *Crowd) Quiet() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.quiet = true
	for user := range c.clients {
		if c.clients[user].state == asleep {
			c.wake(user)
		}
	}
}

// Audit checks all messages so far.
func (c *Crowd) Audit() Audit {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.audit()
}
