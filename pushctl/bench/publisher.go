package bench

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/hist"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// Publish says what to publish.
type Publish struct {
	Node     string  // address of the server API, as pushdapi.Target takes it
	Rate     float64 // messages per second; 0: as fast as Window lets
	Arrivals string  // constant, poisson
	Burst    int     // messages per arrival, Rate counting messages; 0 is 1
	Users    int     // users u-0 … u-(n-1)
	Choice   string  // uniform, zipf
	Size     int     // bytes of the data object
	Count    int64   // messages to send, 0: until told to stop

	// Window and Received close the loop when Rate is 0: at most Window
	// messages are under way, sent and not yet received. Without Received the
	// node's answers count. Window 0 is a default.
	Window   int
	Received func() int64

	Seed uint64
}

// Published is what a Publisher has done.
type Published struct {
	Sent    int64           // messages written
	Sending time.Duration   // from the first due time to the last write
	Result  pushdapi.Result // what the node says of them
	Lines   uint64          // messages the node has answered
	Errors  int64           // lines it refused
	Error   string          // the first refusal
	Blocked time.Duration   // time the node did not take more
	Done    bool            // the node has answered all
	// Lag is how late messages were built though the connection was free;
	// Held how late those were that the node's back-pressure held up.
	Lag, Held hist.Log
}

// Defaults of Publish.Window: some 20 ms of a fast node's work, and more than
// it does in the 50 ms between two answers.
const (
	defaultWindow = 4 << 10
	answerWindow  = 32 << 10
)

// batchBytes ends a batch. It keeps a batch within one chunk of the request, which the floor server relies on.
const batchBytes = 16 << 10

// Publisher generates an open-loop load: each message is due at a time that is fixed in advance, and which goes
// into its payload. One goroutine writes the messages to a pushdapi.Publisher.
type Publisher struct {
	o        Publish
	clock    swarm.Clock
	node     *pushdapi.Client
	gap      schedule
	choose   chooser
	payload  *payload
	out      []byte  // a batch, built and not written
	due      float64 // ns, of the next message
	count    int64
	begin    int64 // ns, when the run began
	received int64 // Received then

	mu     sync.Mutex
	sum    Published
	behind bool // the schedule has not caught up with a node that took nothing
}

// NewPublisher checks the options. The caller must call Close.
func NewPublisher(o Publish) (*Publisher, error) {
	if o.Size < PayloadMin {
		return nil, fmt.Errorf("message size %d is too small: the timestamp needs at least %d bytes", o.Size, PayloadMin)
	}
	o.Burst = max(o.Burst, 1)
	rng := rand.New(rand.NewPCG(o.Seed, 0xbe9c4))
	p := &Publisher{o: o, clock: swarm.NewClock(), payload: newPayload(o.Size, 0)}
	var err error
	if p.choose, err = newChooser(o.Choice, o.Users, rng); err != nil {
		return nil, err
	}
	if o.Rate > 0 {
		if p.gap, err = newSchedule(o.Arrivals, o.Rate/float64(o.Burst), rng); err != nil {
			return nil, err
		}
	} else if p.o.Window < 1 {
		p.o.Window = defaultWindow
		if o.Received == nil {
			p.o.Window = answerWindow
		}
	}
	p.node = pushdapi.New(o.Node, pushdapi.Options{UserAgent: "pushctl-bench", Wrap: p.watchBlocking})
	return p, nil
}

// Close frees the connection; call it after Run.
func (p *Publisher) Close() { p.node.Close() }

// Snapshot returns what was done so far.
func (p *Publisher) Snapshot() Published {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sum
}

// drainMax bounds the wait for the node's last answer.
const drainMax = 10 * time.Second

// Run publishes until ctx ends or Count is reached, then ends the stream and
// waits for the node's last answer, at most drainMax.
func (p *Publisher) Run(ctx context.Context) error {
	streaming, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	context.AfterFunc(ctx, func() { time.AfterFunc(drainMax, abort) })
	stream := p.node.Publish(streaming, false, p.record)
	sendErr := p.send(ctx, stream)
	stop()
	_, err := stream.Close()
	err = cmp.Or(err, sendErr)
	sum := p.Snapshot()
	switch {
	case err == nil:
		return nil
	case streaming.Err() != nil:
		return fmt.Errorf("publish: the node confirmed only %d of %d messages within %v", sum.Lines, sum.Sent, drainMax)
	}
	return fmt.Errorf("publish: %w; the node confirmed %d messages: see its log", err, sum.Lines)
}

// send writes what is due when it is due.
func (p *Publisher) send(ctx context.Context, stream *pushdapi.Publisher) error {
	if p.o.Received != nil {
		p.received = p.o.Received()
	}
	p.begin = p.clock.Now()
	p.due = float64(p.begin)
	for ctx.Err() == nil && (p.o.Count == 0 || p.count < p.o.Count) {
		now := p.clock.Now()
		if p.build(now) > 0 {
			if err := p.write(stream); err != nil {
				return err
			}
			continue
		}
		next := now + int64(100*time.Microsecond) // to look at the window again
		if p.o.Rate > 0 {
			next = int64(p.due)
		}
		sleepUntil(min(next, now+int64(sleepMax)))
	}
	return nil
}

// sleepMax bounds the time until a sleeping publisher notices that it should stop.
const sleepMax = 20 * time.Millisecond

// sleepUntil blocks the thread until a time on swarm.Clock, or until a signal arrives. The runtime's timers and its
// network poller are too late while the workers of the clients keep its threads busy.
func sleepUntil(ns int64) {
	due := unix.NsecToTimespec(ns)
	_ = unix.ClockNanosleep(unix.CLOCK_MONOTONIC, unix.TIMER_ABSTIME, &due, nil)
}

// build makes a batch of the messages that are due, and returns the number of arrivals in it.
func (p *Publisher) build(now int64) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out = p.out[:0]
	n := 0
	for ; len(p.out) < batchBytes && p.next(now); n++ {
		for range p.o.Burst {
			t := now
			if p.o.Rate > 0 {
				t = int64(p.due)
				p.lag(now - t)
			}
			p.out = p.payload.appendLine(p.out, p.choose(), t)
			p.count++
		}
		if p.o.Rate > 0 {
			p.due += p.gap()
		}
	}
	return n
}

// next says whether a message may go now.
func (p *Publisher) next(now int64) bool {
	switch {
	case p.o.Count > 0 && p.count >= p.o.Count:
		return false
	case p.o.Rate > 0:
		return int64(p.due) <= now
	}
	back := int64(p.sum.Lines)
	if p.o.Received != nil {
		back = p.o.Received() - p.received
	}
	return p.count-back < int64(p.o.Window)
}

// lag files how late a message is: the generator's doing, or the node's that
// took no more.
func (p *Publisher) lag(d int64) {
	p.behind = p.behind && d >= int64(time.Millisecond)
	if p.behind {
		p.sum.Held.Record(d)
		return
	}
	p.sum.Lag.Record(d)
}

func (p *Publisher) write(stream *pushdapi.Publisher) error {
	err := cmp.Or(stream.SendLine(p.out[:len(p.out)-1]), stream.Flush())
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sum.Sent = p.count
	p.sum.Sending = time.Duration(p.clock.Now() - p.begin)
	return nil
}

// watchedConn reports how long its socket is full, which tells a slow node from a slow generator.
type watchedConn struct {
	net.Conn
	blocked func(time.Duration)
}

func (p *Publisher) watchBlocking(conn net.Conn) net.Conn {
	return watchedConn{conn, func(d time.Duration) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.sum.Blocked += d
		p.behind = true
	}}
}

// Write first tries to write without waiting.
func (c watchedConn) Write(b []byte) (int, error) {
	raw, err := c.Conn.(syscall.Conn).SyscallConn()
	if err != nil {
		return 0, err
	}
	written := 0
	err = raw.Control(func(fd uintptr) {
		n, _ := unix.Write(int(fd), b) // an error occurs again below
		written = max(n, 0)
	})
	if err != nil || written == len(b) {
		return written, err
	}
	begin := time.Now()
	rest, err := c.Conn.Write(b[written:])
	c.blocked(time.Since(begin))
	return written + rest, err
}

// record adds one result line. The last line repeats the counts of the whole stream, and replaces the sum.
func (p *Publisher) record(r pushdapi.PublishResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sum := &p.sum
	if r.Error != "" && !r.Done {
		sum.Errors++
		if sum.Error == "" {
			sum.Error = fmt.Sprintf("line %d: %s", r.Line, r.Error)
		}
		return
	}
	if r.Done {
		sum.Done, sum.Lines, sum.Result = true, r.Lines, r.Result
		return
	}
	sum.Lines += r.Lines
	// The map is shared with snapshots already handed out.
	dropped := maps.Clone(sum.Result.Dropped)
	for k, v := range r.Dropped {
		if dropped == nil {
			dropped = map[string]uint64{}
		}
		dropped[k] += v
	}
	sum.Result.Dropped = dropped
	sum.Result.Delivered += r.Delivered
	sum.Result.Absent += r.Absent
	sum.Result.Kept += r.Kept
	sum.Result.Pending = r.Pending
}
