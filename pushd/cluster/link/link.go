// Package link carries records between two nodes, both ways: in order, each once,
// over frames that may be lost, doubled, delayed and reordered. Where that cannot be
// kept, both sides are told. It knows nothing of users or messages.
//
// Each side numbers its frames, keeps them until they are acknowledged and sends them
// again when asked or when nothing moves. A frame says when its sender last heard of
// the receiver, and the receiver takes none that is older than the sender's patience:
// so what a sender has given up is never taken later, however long a process stood
// still or a network kept it.
//
// A link sends nothing while it has nothing to send or to wait for, so idle links cost nothing.
// It notices a dead node only when it is used, or on Probe.
package link

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
)

const (
	frameSize = 64 << 10 // records are gathered up to it
	inMax     = 1 << 20  // bytes of frames that came in and were not taken yet
	ackBytes  = inMax / 4
	burst     = 1 // frames in a millisecond that go though one is under way; beyond, records gather

	beat       = 250 * time.Millisecond // between probes while the link waits for the other side
	ackWithin  = 20 * time.Millisecond  // unless something is sent anyway, or ackBytes were taken
	againAfter = 200 * time.Millisecond // without an acknowledgement; doubled for each of the first backoffs
	backoffs   = 2
	askEvery   = 20 * time.Millisecond // for what is missing
)

// Config is what New needs.
type Config struct {
	// Send hands a frame to the other node and does not keep it. It may block as long as
	// the connection does; only the link's own goroutine waits for it.
	Send func(frame []byte) error
	// Take is given what has come in, one frame after the other. stream names what the
	// other side calls one stream; when it is another than before, something may be
	// missing in between. It is false if the frame is for a process that goes on in place
	// of this one; then nothing more is taken.
	Take func(stream uint32, r Records) bool
	// Lost reports that records may be lost, starting with those that were Put age ago. Until it
	// returns, nothing can be Put.
	Lost func(age time.Duration)
	// Up reports that the other side responds: for the first time, after Lost, or as a successor
	// process that gets the waiting records. legacy is set for release 0.2.0. Calls of Lost and Up
	// come one at a time, in the order of the events.
	Up func(legacy bool)
	// Silence is how long the other side may say nothing before its stream is given up.
	Silence func() time.Duration
	// Bytes is how much may wait.
	Bytes func() int64
}

// frame is one that is kept until it is acknowledged.
type frame struct {
	b       []byte
	seq     uint64
	records uint32
	at      time.Time // of the first record
	urgent  bool      // not all of them came by Later
}

// Link is one side. Its methods may be called from any goroutine.
type Link struct {
	c     Config
	life  uint64
	begin time.Time
	wake  chan struct{} // for the goroutine that writes
	came  chan struct{} // for the one that takes
	end   chan struct{}
	ended sync.WaitGroup

	mu      sync.Mutex
	leaving bool // nothing is taken any more
	refused bool // what came in is for another process
	bye     uint8
	closed  bool
	watch   *time.Timer
	stats   Stats

	// The other side.
	peer    uint64    // its life; 0 unknown
	past    [4]uint64 // those before
	met     time.Time // when peer last changed
	up      bool      // it answers
	lost    bool      // Lost is to be called
	losing  bool      // and has not returned
	over    bool      // too much waits
	heir    bool      // one is to begin, or to go on in its place: what waits is for that
	rose    bool      // Up is to be called
	calling bool      // a goroutine is calling Lost and Up
	quiet   bool      // it needs no heartbeats
	heard   time.Time // when it last answered
	stamp   uint32    // the newest that it told
	stampAt time.Time // when that arrived

	probing  bool // a response is wanted although no record waits
	probedAt time.Time
	awaited  time.Time // when the link last began to wait for the other side
	watching bool      // watch is set
	lostAt   time.Time // of the first record that may be lost

	// What goes out.
	stream  uint32
	open    frame   // records that gather
	frames  []frame // the first sent of them are under way
	sent    int
	flying  int64 // bytes of those
	bytes   int64 // of all that waits or is under way
	seq     uint64
	room    int64     // that the other side has left of inMax
	retries int       // times that frames were sent again unasked since the last acknowledgement
	moved   time.Time // the last acknowledgement, or the first frame under way
	spoke   time.Time // the last frame of any kind
	milli   time.Time // the current burst's beginning
	milliN  int
	writing *byte // first byte of the frame in Send
	spare   []byte

	// What comes in.
	from   uint32 // its stream
	got    uint64 // newest frame in order
	done   uint64 // newest frame that was taken
	name   uint32 // of the stream, for Take
	in     []arrived
	inSize int64
	owed   time.Time // when to acknowledge at the latest; zero: nothing is owed
	unpaid int64     // bytes that were taken since the last acknowledgement
	asked  time.Time
	again  bool // ask for what is missing
}

type arrived struct {
	seq     uint64
	from    uint32 // stream
	name    uint32
	records []byte
}

// Stats is what a link has done and what it holds.
type Stats struct {
	Up            bool
	Records       uint32        // that wait or are not acknowledged
	Bytes         int64         // of them
	Wait          time.Duration // of the oldest
	Silent        time.Duration // since the other side was heard; 0 if never
	In            uint64        // records taken
	Out           uint64        // records acknowledged
	Frames        uint64        // sent, without those sent again
	Again         uint64        // frames sent again
	Lost          uint64        // records in streams that ended
	decay.Windows               // of the records that wait
}

// New makes a link; Start begins it.
func New(c Config) *Link {
	return &Link{c: c, life: rand.Uint64() | 1, stream: rand.Uint32()/2 + 1, name: 1, begin: time.Now(),
		wake: make(chan struct{}, 1), came: make(chan struct{}, 1), end: make(chan struct{})}
}

// Start begins to talk. Close ends it.
func (l *Link) Start() {
	l.mu.Lock()
	l.heir, l.heard, l.watching = true, time.Now(), true
	l.watch = time.AfterFunc(beat, l.look)
	l.mu.Unlock()
	l.ended.Go(l.write)
	l.ended.Go(l.take)
}

// Why a record is not taken.
var (
	ErrSilent = errors.New("the other node is not responding")
	ErrFull   = errors.New("the queue to the other node is full")
)

// Ready tells whether Put would take a record: nil, ErrSilent or ErrFull.
func (l *Link) Ready() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ready(l.c.Bytes())
}

func (l *Link) ready(most int64) error {
	switch {
	case !l.up && !l.heir || l.over || l.losing || l.closed:
		return ErrSilent
	case l.bytes >= most:
		return ErrFull
	}
	return nil
}

// Put leaves a record for the other side.
func (l *Link) Put(record []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.put(l.c.Bytes(), true, record)
}

// Reply is Put for what is small or was promised room: there is as much again for it. If
// that is used up too, the stream is given up: Reply never leaves a hole.
func (l *Link) Reply(records ...[]byte) error { return l.reply(true, records...) }

// Later is Reply for what nobody is waiting for: it goes with the next frame that is sent
// anyway, within 20 ms. A frame wakes both processes, which costs more than all that is in it.
func (l *Link) Later(record []byte) error { return l.reply(false, record) }

func (l *Link) reply(urgent bool, records ...[]byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.put(2*l.c.Bytes(), urgent, records...)
	if err == ErrFull {
		l.over, err = true, ErrSilent
		l.watching = true
		l.watch.Reset(0)
	}
	return err
}

// put takes all records or none.
func (l *Link) put(most int64, urgent bool, records ...[]byte) error {
	if err := l.ready(most); err != nil {
		return err
	}
	now, news := time.Now(), false
	l.await(now)
	for _, record := range records {
		if len(l.open.b) > headSize && len(l.open.b)+len(record) > frameSize {
			l.shut()
		}
		if l.open.b == nil {
			l.open.b, l.spare = l.spare, nil
			if l.open.b == nil {
				l.open.b = make([]byte, 0, 1<<10)
			}
			l.open.b, l.open.at = l.open.b[:headSize], now
			l.bytes += headSize
			news = true
		}
		was := len(l.open.b)
		l.open.b = append(binary.AppendUvarint(l.open.b, uint64(len(record))), record...)
		l.open.records++
		l.bytes += int64(len(l.open.b) - was)
		if urgent && !l.open.urgent {
			l.open.urgent, news = true, true
		}
	}
	if l.count(now, uint32(len(records)), 0, 0); news {
		rouse(l.wake)
	}
	return nil
}

// count keeps the windows of what waits.
func (l *Link) count(now time.Time, in, out, bytes uint32) {
	before := l.stats.Records
	l.stats.Records += in - out
	l.stats.Windows.Add(l.clock(now), in, out, bytes, before, l.stats.Records)
}

// shut closes the frame that gathers.
func (l *Link) shut() {
	l.seq++
	l.stats.Frames++
	l.open.seq = l.seq
	l.frames = append(l.frames, l.open)
	l.open = frame{}
}

func rouse(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (l *Link) clock(now time.Time) uint32 {
	return uint32(now.Sub(l.begin)/time.Millisecond) + uint32(l.life>>32)
}

// Stats reads what the link does.
func (l *Link) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	s := l.stats
	s.Windows.Add(l.clock(now), 0, 0, 0, s.Records, s.Records)
	s.Up, s.Bytes = l.up, l.bytes
	if !l.heard.IsZero() {
		s.Silent = now.Sub(l.heard)
	}
	switch {
	case len(l.frames) > 0:
		s.Wait = now.Sub(l.frames[0].at)
	case l.open.b != nil:
		s.Wait = now.Sub(l.open.at)
	}
	return s
}

// Close takes what has come in already and nothing more, waits until all that was Put is
// acknowledged, at most until ctx is done, and says goodbye. With an heir the other side
// keeps what was not taken for the process that goes on in place of this one. It returns
// when Send and Take have.
func (l *Link) Close(ctx context.Context, heir bool) {
	l.mu.Lock()
	l.leaving = true
	l.bye = flagBye
	if heir {
		l.bye |= flagHeir
	}
	l.mu.Unlock()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for l.busy() && ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	l.mu.Lock()
	again := l.closed
	l.closed = true
	if l.watch != nil {
		l.watch.Stop()
	}
	l.mu.Unlock()
	if !again {
		close(l.end)
	}
	l.ended.Wait()
}

func (l *Link) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.closed && (l.inSize > 0 && !l.refused || l.up && l.bytes > 0)
}
