// Package link carries records between two nodes in both directions, in order and once each, over frames
// that may be lost, duplicated, delayed and reordered. When that fails, it reports the loss to the sender.
//
// Each side numbers its frames, and sends them again until they are acknowledged. A frame expires before
// its sender gives up on it. So a record that was reported as lost is never accepted later, however long
// a process stalls or the network delays it.
//
// An idle link sends nothing. It notices a dead peer only when it is used, or on Probe.
//
// A link fails if its peer does not respond within link.silence_max. During a live upgrade, both ends keep their
// frames until the new process has opened NATS, for up to ten times that limit. Links also stay open while a node
// reopens its NATS server to add a replica.
//
// A frame wakes two processes, which costs more than its content, so a link that has sent three messages within a
// millisecond collects the next ones in a batch. Probes also measure the offsets between the nodes' clocks, for the
// reported latency (package transit).
package link

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

const (
	frameSize = 64 << 10 // unless a single record is larger
	inMax     = 1 << 20  // bytes of incoming frames that are not handled yet
	ackBytes  = inMax / 4

	beat         = 250 * time.Millisecond // between probes while the link waits for a response
	ackWithin    = 20 * time.Millisecond  // unless a frame leaves anyway, or ackBytes were handled
	resendMin    = 200 * time.Millisecond // without an acknowledgement; it doubles up to backoffs times
	backoffs     = 2
	requestEvery = 20 * time.Millisecond // for missing frames
	never        = time.Hour             // the wait of an idle writer
)

// Config has the dependencies of a Link.
type Config struct {
	// Peer is the name of the other node in Mesh. Without a Mesh, frames only take the direct path.
	Peer string
	Mesh *Mesh
	// Send sends a frame and does not keep it. It may block; only the link's own goroutine waits for it.
	Send func(frame []byte) error
	// Prompt reports whether Send waits only for a full socket. It may be nil, and must not use the link.
	Prompt func() bool
	// Take handles the incoming frames one by one. When generation changes, records may be missing in
	// between. If Take returns false, this frame and all later ones are left for a successor process.
	Take func(generation uint32, r Records) bool
	// Lost reports that records may be lost, starting with those that were queued age ago. The link
	// refuses records until Lost returns.
	Lost func(age time.Duration)
	// Up reports that the peer responds: for the first time, after Lost, or as a successor process that
	// gets the queued records. Calls of Lost and Up come one at a time, in the order of the events.
	Up func()
	// Silence is the timeout for a response.
	Silence func() time.Duration
	// Bytes is the size of the outgoing queue.
	Bytes func() int64
}

// ErrNoTransport is the error of Config.Send while this process has yet to open its transport.
var ErrNoTransport = errors.New("the transport to other nodes is not open")

// Link is one end of a link. Its methods may be called from any goroutine.
type Link struct {
	c           Config
	now         func() time.Time
	incarnation uint64
	clock       clock
	wake        chan struct{} // for runWriter
	arrived     chan struct{} // for runReader
	done        chan struct{}
	running     sync.WaitGroup

	mu         sync.Mutex
	state      state
	overflow   bool  // the stream must fail, because a record did not fit
	refused    bool  // Config.Take has returned false
	closeFlags uint8 // set once Close is called
	closed     bool
	sending    bool        // a goroutine is in sendDue
	taking     bool        // a goroutine is in takeQueued
	relief     func()      // see ReceiveAndTake
	timer      *time.Timer // of runWriter; nil in a Stepped link
	timerAt    time.Time
	out        outbox
	in         inbox
	remote     remote
	live       liveness
	detour     detour
	events     events
}

// Stats describes a link.
type Stats struct {
	Up            bool
	Via           string        // the third node that carries the frames, once the direct path has failed for Config.Silence
	Records       uint32        // queued or not acknowledged
	Bytes         int64         // of these records
	Wait          time.Duration // of the oldest
	In            uint64        // records handled
	Out           uint64        // records acknowledged
	Frames        uint64        // sent for the first time
	Again         uint64        // frames sent again
	Lost          uint64        // records of failed streams
	decay.Windows               // of Records
}

// New returns a link that is not started.
func New(c Config) *Link { return newLink(c, rand.Uint64(), time.Now) }

func newLink(c Config, seed uint64, now func() time.Time) *Link {
	l := &Link{c: c, now: now, incarnation: seed | 1, clock: clock{now(), uint32(seed >> 32)},
		wake: make(chan struct{}, 1), arrived: make(chan struct{}, 1), done: make(chan struct{})}
	l.out = outbox{stream: uint32(seed)/2 + 1, clock: l.clock}
	l.in = inbox{generation: 1, wakeWriter: l.wakeWriterAt}
	l.detour.wake = make(chan struct{}, 1)
	return l
}

// Start runs the link until Close.
func (l *Link) Start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.live.heardAt = l.now()
	l.live.timer = time.AfterFunc(beat, l.checkTimeout)
	l.timer, l.timerAt = time.NewTimer(0), l.now()
	l.beginWait(l.now())
	l.running.Go(l.runWriter)
	l.running.Go(l.runReader)
}

// The reasons for which a record is refused.
var (
	ErrSilent = errors.New("the other node is not responding")
	ErrFull   = errors.New("the queue to the other node is full")
)

// Ready returns the error that Put would return: nil, ErrSilent or ErrFull.
func (l *Link) Ready() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ready(l.c.Bytes())
}

// Full reports whether Put would return ErrFull.
func (l *Link) Full() bool { return l.Ready() == ErrFull }

func (l *Link) ready(limit int64) error {
	switch {
	case l.state == down || l.overflow || l.events.unreported || l.closed:
		return ErrSilent
	case l.out.size() >= limit:
		return ErrFull
	}
	return nil
}

// Put queues a copy of a record.
func (l *Link) Put(record []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	due, err := l.put(record, true, l.c.Bytes())
	if due {
		l.wakeWriter()
	}
	return err
}

// Send is Put for a record that must not be skipped. It may use twice the queue's size, and beyond that
// the stream fails, so Config.Lost reports every error. A record that is not urgent waits up to 20 ms for
// another frame, because a frame wakes two processes, which costs more than its content.
func (l *Link) Send(record []byte, urgent bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	due, err := l.queue(record, urgent)
	if due {
		l.wakeWriter()
	}
	return err
}

func (l *Link) queue(record []byte, urgent bool) (due bool, err error) {
	due, err = l.put(record, urgent, 2*l.c.Bytes())
	if err == ErrFull {
		l.overflow, err = true, ErrSilent
		l.live.checkIn(0, l.now())
	}
	return due, err
}

// put reports whether a frame may be due now.
func (l *Link) put(record []byte, urgent bool, limit int64) (due bool, err error) {
	if err := l.ready(limit); err != nil {
		return false, err
	}
	now := l.now()
	l.beginWait(now)
	earlier := l.out.add(record, urgent, now)
	if earlier && !urgent && l.out.sent == len(l.out.frames) {
		l.wakeWriterAt(now.Add(ackWithin))
		return false, nil
	}
	return earlier, nil
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Stats returns the current values.
func (l *Link) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	s := l.out.report(now)
	s.Up, s.In = l.state == up, l.in.total()
	if s.Up && l.detour.age(now) > l.c.Silence() {
		s.Via = l.detour.via.c.Peer
	}
	return s
}

// Close stops accepting frames, waits until both queues are empty or ctx is done, and notifies the peer.
// With successor, the peer keeps its unacknowledged records for the next process. Close returns after
// the last calls of Config.Send and Config.Take.
func (l *Link) Close(ctx context.Context, successor bool) {
	l.beginClose(successor)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for l.busy() && ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	l.mu.Lock()
	if !l.closed {
		l.closed = true
		close(l.done)
	}
	if l.live.timer != nil {
		l.live.timer.Stop()
	}
	l.mu.Unlock()
	l.running.Wait()
}

func (l *Link) beginClose(successor bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeFlags = flagClose
	if successor {
		l.closeFlags |= flagSuccessor
	}
}

func (l *Link) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.closed && (!l.in.empty() && !l.refused || l.state == up && l.out.size() > 0)
}
