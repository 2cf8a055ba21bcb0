// Package events tells a back end what happens on a node: who comes and goes, what
// clients send, what they have acknowledged. It gathers events into numbered requests
// and sends them in order, as Standard Webhooks, until each was taken.
// What waits is bounded; what finds no room uses up its number and is counted.
package events

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"hash/maphash"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// Why a client's message is refused.
var (
	ErrBusy = errors.New("the back end cannot keep up with client messages: try again later")
	ErrGone = errors.New("the back end no longer accepts events")
)

// Reasons for which events are dropped.
const (
	DropFull    = "full"    // of users, groups and acknowledgements: half of the room is for what clients send
	DropRefused = "refused" // the back end answered with an error for events.retry_max
	DropGone    = "gone"    // it answered 410
)

// Reasons lists them.
func Reasons() []string { return []string{DropFull, DropRefused, DropGone} }

// Bounds of one request.
const (
	gather   = 250 * time.Millisecond // how long its first event waits for others
	bodySize = 64 << 10               // bytes of its events, unless a single one has more
)

// Config is what New needs.
type Config struct {
	Target           // in a Feed, only the sender of the first request changes it, under the lock
	App       string // whose events it takes; "" for those of all others
	Node      string
	Epoch     string // of this start of the node
	Knobs     Knobs
	Log       *slog.Logger
	Transport http.RoundTripper // nil: one of its own
	// Fleet turns on the events for the whole fleet, and leads to calls of Feed.InFleet. It is told of each
	// user.online and user.offline, under a lock. It returns false if this node is the whole fleet.
	Fleet func(user string, online bool) bool
	// AwaitBackup, if set, is called before each request. It waits until the fleet would report a crash of this node.
	AwaitBackup func(context.Context)
	// Deletions may be nil. Otherwise, AwaitDeletions waits until the node knows the deletions of the other nodes.
	Deletions      Deletions
	AwaitDeletions func(context.Context)
}

// Feed is what a node has to tell its back end. Its methods may be called from any
// goroutine, and but for Close and TakeOver none waits.
type Feed struct {
	Config
	to      string // URL for people, without its secrets
	sender  *webhook.Sender
	serial  bool           // the sender takes one request at a time
	seed    maphash.Seed   // of the lanes
	left    chan struct{}  // holds one when somebody has left
	running sync.WaitGroup // of watch
	ctx     context.Context
	end     context.CancelFunc

	mu      sync.Mutex
	on      bool // events are taken
	gone    bool // the back end wants none
	seq     uint64
	order   uint64 // of the last event for the whole fleet that was decided here
	waiting []*request
	aside   aside
	away    away
	queue   *webhook.Queue

	sending bool          // the first request, or one that was set aside, is under way
	retry   webhook.Retry // of the first request in waiting
	retryAt time.Time

	wanted     Target // see retarget
	retargeted bool   // the sender has yet to adopt wanted
}

// request is a number of events that are sent together, as often as it takes.
type request struct {
	id     string
	epoch  string // of an earlier run of the node, or ""
	events uint32
	text   []byte // the events, with commas
	at     time.Time
	closed bool // it is, or was, on its way
	part   bool // of a request that was split
	lane   lane
	beside bool // it is under way beside the first request
	failed bool // in that attempt

	refused, retry time.Time // when it was set aside, and its next try; zero if it was not
}

func (f *Feed) epochOf(r *request) string { return cmp.Or(r.epoch, f.Epoch) }

// New makes a feed; Start starts it. The target must have been loaded.
func New(c Config) *Feed {
	f := &Feed{Config: c, wanted: c.Target, seed: maphash.MakeSeed(), left: make(chan struct{}, 1)}
	f.useTarget(c.Target)
	f.ctx, f.end = context.WithCancel(context.Background())
	f.queue = webhook.NewQueue(f.ctx, &f.mu, f.nextRequest, c.Log)
	f.away.since = map[name]time.Time{}
	return f
}

// Start begins to take events and to send them, until Close or Leave.
func (f *Feed) Start() {
	f.mu.Lock()
	f.on = true
	if f.seq == 0 {
		f.add(allLanes, "node.started", time.Now(), nil)
	}
	f.queue.SetState(webhook.Serving)
	f.mu.Unlock()
	f.running.Go(f.watch)
}

// Sender is a client that sends something to the back end.
type Sender struct {
	Users []string // of its connection, the first login first
	Conn  string
}

// Up takes a message of a client. data is any JSON value, ref one or nothing. The
// error is ErrBusy or ErrGone.
func (f *Feed) Up(from Sender, data, ref []byte) error {
	var text []byte
	if len(from.Users) > 0 {
		text = field(text, "user", from.Users[0])
	}
	if len(from.Users) > 1 {
		b, _ := json.Marshal(from.Users)
		text = append(append(text, `,"users":`...), b...)
	}
	text = field(text, "conn", from.Conn)
	text = append(append(text, `,"data":`...), data...)
	if len(ref) > 0 {
		text = append(append(text, `,"ref":`...), ref...)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.gone || !f.on:
		return ErrGone
	case !f.queue.Fits(len(text), f.Knobs.Bytes.Get()):
		f.queue.Busy++
		return ErrBusy
	}
	f.add(f.laneOf(cmp.Or(cmp.Or(from.Users...), from.Conn)), "up", time.Now(), text)
	return nil
}

// Acked says that a user has acknowledged its stored messages up to one.
func (f *Feed) Acked(user string, seq uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.note(user, "ack", time.Now(), strconv.AppendUint(append(field(nil, "user", user), `,"acked":`...), seq, 10))
}

// note adds an event of the kind that gives way to what clients send. name is its user or group.
func (f *Feed) note(name, kind string, at time.Time, text []byte) {
	switch {
	case !f.on || f.gone:
	case !f.queue.Fits(len(text), f.Knobs.Bytes.Get()/2):
		f.seq++
		f.queue.Dropped[DropFull]++
	default:
		f.add(f.laneOf(name), kind, at, text)
	}
}

// field adds a text to an event.
func field(text []byte, key, value string) []byte {
	b, _ := json.Marshal(value) // there is no such string
	return append(append(append(append(text, `,"`...), key...), `":`...), b...)
}

const timeForm = "2006-01-02T15:04:05.000Z"

// add puts an event behind all others of its lane, and returns its request.
func (f *Feed) add(l lane, kind string, at time.Time, more []byte) *request {
	f.seq++
	r := f.lastIn(l)
	if r == nil || r.closed || r.lane != l || len(r.text)+len(more) > bodySize {
		r = &request{id: rand.Text(), at: time.Now(), lane: l}
		f.waiting = append(f.waiting, r)
	}
	before := len(r.text)
	if before > 0 {
		r.text = append(r.text, ',')
	}
	r.text = strconv.AppendUint(append(r.text, `{"seq":`...), f.seq, 10)
	r.text = append(append(append(r.text, `,"type":"`...), kind...), `","at":"`...)
	r.text = append(at.UTC().AppendFormat(r.text, timeForm), '"')
	r.text = append(append(r.text, more...), '}')
	r.events++
	f.queue.Enter(1, len(r.text)-before)
	if r.events == 1 || len(r.text) >= bodySize {
		f.queue.Dispatch()
	}
	return r
}

func rouse(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// settle takes a request off, which is the first.
func (f *Feed) settle(r *request, dropped string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting[0], f.waiting = nil, f.waiting[1:]
	if dropped == "" {
		f.aside.accepted()
	}
	f.account(r, dropped)
}

// account counts a request that waits no longer: sent, or dropped for a reason.
func (f *Feed) account(r *request, dropped string) {
	f.queue.Settle(r.events, len(r.text), dropped)
}

// To is where events go, without a password.
func (f *Feed) To() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return redact.Webhook(f.wanted.URL)
}

// Stats tells what became of events.
func (f *Feed) Stats() webhook.Stats {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.queue.Snapshot()
	s.Gone = f.gone
	if len(f.waiting) > 0 {
		s.Oldest = time.Since(f.waiting[0].at)
	}
	return s
}

// finish adds the last event, and returns its number.
func (f *Feed) finish() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.on && !f.gone {
		f.add(allLanes, "node.stopped", time.Now(), nil)
	}
	f.on = false
	if f.queue.State() == webhook.Serving {
		f.queue.SetState(webhook.Closing)
	}
	return f.seq
}

// Close ends a feed whose node has stopped: it says so, and tells what is left as far
// as a back end that works takes it before ctx is done. It returns how many events
// are left.
func (f *Feed) Close(ctx context.Context) (lost int) {
	f.finish()
	stop := context.AfterFunc(ctx, f.end)
	defer stop()
	f.mu.Lock()
	f.queue.AwaitRequests()
	lost = int(f.queue.Events)
	f.mu.Unlock()
	f.halt()
	return lost
}

// halt cancels the request under way, and waits for the feed's goroutines.
func (f *Feed) halt() {
	f.end()
	f.running.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue.AwaitRequests()
	f.sender.Disconnect()
}
