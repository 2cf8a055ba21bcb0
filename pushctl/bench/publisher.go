package bench

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/hist"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/rawsys"
	"github.com/pushfleet/pushfleet/internal/swarm"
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

// batchMax is the number of messages in one write.
const batchMax = 512

// Publisher publishes on one connection, open loop: each message has a time at
// which it is due, fixed in advance, which goes into its payload. One goroutine
// sends, with a microsecond timer, and one reads the few answers.
type Publisher struct {
	o        Publish
	clock    swarm.Clock
	poll     *rawsys.Poller // of the timer alone
	timer    *rawsys.Timer
	conn     net.Conn
	raw      syscall.RawConn // of conn
	gap      schedule
	choose   chooser
	payload  *payload
	out      []byte  // a chunk, built and not written
	due      float64 // ns, of the next message
	count    int64
	behind   bool  // the schedule has not caught up with a node that took nothing
	begin    int64 // ns, when the run began
	received int64 // Received then

	mu  sync.Mutex
	sum Published
}

// NewPublisher connects and sends the request head. ctx bounds the connecting.
func NewPublisher(ctx context.Context, o Publish) (*Publisher, error) {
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
	if err := p.connect(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Publisher) connect(ctx context.Context) (err error) {
	network, target, _ := pushdapi.Target(p.o.Node)
	d := net.Dialer{Timeout: 5 * time.Second}
	if p.conn, err = d.DialContext(ctx, network, target); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	defer func() {
		if err != nil {
			p.Close()
		}
	}()
	const head = "POST /v1/publish HTTP/1.1\r\nHost: pushd\r\nUser-Agent: pushctl-bench\r\n" +
		"Content-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n\r\n"
	if _, err = p.conn.Write([]byte(head)); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	if p.raw, err = p.conn.(syscall.Conn).SyscallConn(); err != nil {
		return err
	}
	if p.poll, err = rawsys.NewPoller(1); err != nil {
		return err
	}
	if p.timer, err = rawsys.NewTimer(); err != nil {
		return err
	}
	return p.poll.Add(p.timer.FD(), unix.EPOLLIN|unix.EPOLLET, 0)
}

// Close frees the connection; call it after Run.
func (p *Publisher) Close() {
	if p.poll != nil {
		p.poll.Close()
	}
	if p.timer != nil {
		p.timer.Close()
	}
	p.conn.Close()
}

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
	ctx, stop := context.WithCancel(ctx)
	defer context.AfterFunc(ctx, func() {
		_ = p.conn.SetDeadline(time.Now().Add(drainMax))
		p.poll.Wake()
	})()
	answered := make(chan error, 1)
	go func() { // ended by the node, at the latest by drainMax after stop
		answered <- p.answers()
		p.conn.Close() // or a write could wait for a node that has given up
		stop()
	}()
	err := p.send(ctx)
	stop()
	return cmp.Or(<-answered, err)
}

// send writes what is due when it is due, and the end of the stream.
func (p *Publisher) send(ctx context.Context) error {
	if p.o.Received != nil {
		p.received = p.o.Received()
	}
	p.begin = p.clock.Now()
	p.due = float64(p.begin)
	for ctx.Err() == nil && (p.o.Count == 0 || p.count < p.o.Count) {
		now := p.clock.Now()
		if p.build(now) > 0 {
			if err := p.write(); err != nil {
				return err
			}
			continue
		}
		next := now + int64(100*time.Microsecond) // to look at the window again
		if p.o.Rate > 0 {
			next = int64(p.due)
		}
		if err := p.timer.Set(&p.poll.Budget, next); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		if _, err := p.poll.Wait(); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	p.out = append(p.out[:0], "0\r\n\r\n"...)
	return p.write()
}

// chunkHead is the size line of a chunk whose size is filled in afterwards.
const chunkHead = "00000000\r\n"

// build makes one chunk of all messages due, at most batchMax, and returns
// their number.
func (p *Publisher) build(now int64) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out = append(p.out[:0], chunkHead...)
	n := 0
	for ; n < batchMax && p.next(now); n++ {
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
	if n == 0 {
		return 0
	}
	const digits = "0123456789abcdef"
	for i, size := 7, len(p.out)-len(chunkHead); i >= 0; i, size = i-1, size>>4 {
		p.out[i] = digits[size&15]
	}
	p.out = append(p.out, "\r\n"...)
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
	if p.behind = p.behind && d >= int64(time.Millisecond); p.behind {
		p.sum.Held.Record(d)
		return
	}
	p.sum.Lag.Record(d)
}

// write writes p.out and notes how long the node took nothing.
func (p *Publisher) write() error {
	var stuck int64 // ns, since when; 0: it does
	var blocked time.Duration
	var failed error
	err := p.raw.Write(func(fd uintptr) bool {
		if stuck != 0 {
			blocked += time.Duration(p.clock.Now() - stuck)
			stuck = 0
		}
		for len(p.out) > 0 && failed == nil {
			n, err := p.poll.Budget.Send(int(fd), p.out)
			if err == unix.EAGAIN {
				stuck, p.behind = p.clock.Now(), true
				return false
			}
			p.out, failed = p.out[max(n, 0):], err
		}
		return true
	})
	if err = cmp.Or(err, failed); err != nil {
		return fmt.Errorf("publish: %w; see the node's log for why it closed the connection", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sum.Blocked += blocked
	if p.sum.Sent != p.count {
		p.sum.Sent = p.count
		p.sum.Sending = time.Duration(p.clock.Now() - p.begin)
	}
	return nil
}

// answers adds up what the node says, until it has answered all.
func (p *Publisher) answers() error {
	resp, err := http.ReadResponse(bufio.NewReader(p.conn), nil)
	if err != nil {
		return p.unanswered(err)
	}
	in := bufio.NewScanner(resp.Body) // which ends with the connection
	in.Buffer(nil, pushdapi.LineMax)
	if resp.StatusCode != http.StatusOK {
		in.Scan()
		return fmt.Errorf("publish: the node responded with %q: %s", resp.Status, in.Bytes())
	}
	for in.Scan() {
		p.mu.Lock()
		err := p.sum.add(in.Bytes())
		done := p.sum.Done
		p.mu.Unlock()
		if err != nil || done {
			return err
		}
	}
	return p.unanswered(cmp.Or(in.Err(), io.ErrUnexpectedEOF))
}

func (p *Publisher) unanswered(err error) error {
	sum := p.Snapshot()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("publish: the node confirmed only %d of %d messages within %v", sum.Lines, sum.Sent, drainMax)
	}
	return fmt.Errorf("publish: %w: the node ended its response after %d messages, before the last result; see the node's log", err, sum.Lines)
}

// add adds one result line. The last one repeats the whole stream's counts and
// replaces the sum.
func (sum *Published) add(line []byte) error {
	var r pushdapi.PublishResult
	if err := json.Unmarshal(line, &r); err != nil {
		return fmt.Errorf("publish: result %q: %w", line, err)
	}
	if r.Error != "" && !r.Done {
		sum.Errors++
		if sum.Error == "" {
			sum.Error = fmt.Sprintf("line %d: %s", r.Line, r.Error)
		}
		return nil
	}
	if r.Done {
		sum.Done, sum.Lines, sum.Result = true, r.Lines, r.Result
		return nil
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
	return nil
}
