// Package backlog reads the stored messages that a client has not received yet. It decides whether the client gets
// a gap, counts delivery attempts, and counts the messages that the store deletes before they are acknowledged.
//
// Where the read copy lacks messages, the reader sends the lookups of many clients together, and caches dense parts
// of the stream.
package backlog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// Limits of one response.
const (
	batchMessages = 64
	batchBytes    = 512 << 10
)

const (
	workers     = 4
	queuedMax   = 16384
	togetherMax = 256 // requests that one worker serves together
)

// Config is the input of New. All functions are required.
type Config struct {
	// Parked gets each message that has run out of delivery attempts. It must not wait.
	Parked func(user string, m *store.Message)
	// Evicted gets a sample of the users who lose unacknowledged messages to inbox.messages_max. It must not wait.
	Evicted func(user string)
	// Belongs is false for a user whose records have moved to another shard.
	Belongs func(user string) bool
	// OtherStoreNodes returns the store nodes that this node reaches.
	OtherStoreNodes func() []string
	Copy            *readcopy.Copy
	Admissions      *admissions.Table
	Deletions       deletion.Record // may be nil
	// Withholds reports whether a message must wait, because the node may lack a revocation. It may be nil.
	Withholds func(*store.Message) bool
}

// Reader answers requests for stored messages while Run runs. Its methods may be called from any goroutine.
type Reader struct {
	client  *streams.Client
	log     *msglog.Log
	cursors *acks.Table
	config  Config
	now     func() time.Time

	queue chan *queuedAsk
	polls chan *jetstream.StreamInfo // see CountExpired
	cache atomic.Pointer[cache]      // nil while there are no reads
	heap  heapGuard
	count counters
	// oldestAsk has, for each worker, when the first request that it serves was queued; nil if the worker is idle.
	oldestAsk [workers]atomic.Pointer[time.Time]

	mu     sync.RWMutex
	closed bool
}

type queuedAsk struct {
	store.Ask
	since time.Time
}

type counters struct {
	totals pushdapi.Inbox // incremented atomically
	// Messages that were lost, by the limit that they exceeded.
	overCount, overBytes, overAge, overDisk atomic.Uint64
}

// New returns a Reader.
func New(client *streams.Client, log *msglog.Log, cursors *acks.Table, config Config) *Reader {
	config.Deletions = deletion.OrNone(config.Deletions)
	return &Reader{client: client, log: log, cursors: cursors, config: config, now: time.Now, heap: heapGuard{heap: runtimeHeap, collect: collectBlocks},
		queue: make(chan *queuedAsk, queuedMax), polls: make(chan *jetstream.StreamInfo, 1)}
}

// Run serves requests until ctx is done, and then fails the requests that are still queued.
func (r *Reader) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	for i := range workers {
		tasks.Go(func() { r.work(ctx, &r.oldestAsk[i]) })
	}
	r.watchExpiry(ctx)
	tasks.Wait()
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	for len(r.queue) > 0 {
		a := <-r.queue
		a.Got(&store.Batch{Err: store.ErrUnavailable})
	}
}

// Read implements store.Reader.
func (r *Reader) Read(a store.Ask) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.closed {
		return false
	}
	select {
	case r.queue <- &queuedAsk{a, time.Now()}:
		return true
	default:
		return false
	}
}

// Report adds the metrics of reads and losses to f.
func (r *Reader) Report(f *pushdapi.Inbox) {
	c := &r.count
	pushdapi.InboxCounters.Add(f, &c.totals)
	for i := range r.oldestAsk {
		if since := r.oldestAsk[i].Load(); since != nil {
			f.ReadWaitSeconds = max(f.ReadWaitSeconds, time.Since(*since).Seconds())
		}
	}
	f.DroppedBy = map[string]uint64{pushdapi.InboxMessages: c.overCount.Load(), pushdapi.InboxBytes: c.overBytes.Load(),
		pushdapi.InboxAge: c.overAge.Load(), pushdapi.InboxDisk: c.overDisk.Load()}
	for _, n := range f.DroppedBy {
		f.Dropped += n
	}
}

func (r *Reader) work(ctx context.Context, oldest *atomic.Pointer[time.Time]) {
	for {
		select {
		case <-ctx.Done():
			return
		case a := <-r.queue:
			oldest.Store(&a.since)
			r.serve(ctx, r.withQueued(a.Ask))
			oldest.Store(nil)
		}
	}
}

// withQueued returns a request together with those that wait behind it.
func (r *Reader) withQueued(first store.Ask) []store.Ask {
	asks := []store.Ask{first}
	state := &r.log.Info().State
	together := r.heap.responses(state.Bytes / max(1, state.Msgs))
	for len(asks) < together {
		select {
		case a := <-r.queue:
			asks = append(asks, a.Ask)
		default:
			return asks
		}
	}
	return asks
}

func isSet(flag *atomic.Bool) bool { return flag != nil && flag.Load() }

// withoutCanceled answers the canceled requests, and returns the others.
func withoutCanceled(asks []store.Ask) []store.Ask {
	wanted := asks[:0]
	for _, a := range asks {
		if isSet(a.Canceled) {
			a.Got(&store.Batch{Err: store.ErrCanceled})
			continue
		}
		wanted = append(wanted, a)
	}
	return wanted
}

// serve answers requests. They share their round trips to the store, and fail together.
func (r *Reader) serve(ctx context.Context, asks []store.Ask) {
	requests := r.begin(ctx, withoutCanceled(asks))
	if len(requests) == 0 {
		return
	}
	var parts []*part
	hasPosition := false
	for _, q := range requests {
		parts = append(parts, q.parts...)
		hasPosition = hasPosition || len(q.parts) > 0 && q.got.From > 0
	}
	err := r.startAtAdmissions(ctx, requests)
	info := r.log.Info()
	if err == nil {
		info, err = r.fetch(ctx, parts)
	}
	limits := limitsOf(info)
	if err == nil && hasPosition {
		limits.first, err = r.oldest(ctx, info)
	}
	for _, p := range parts {
		limits.first = max(limits.first, p.copied.first)
	}
	if err == nil {
		r.checkDeleted(ctx, requests, r.config.Deletions.Front(limits.first))
		r.loadStuck(ctx, requests)
	}
	for _, q := range requests {
		if isSet(q.Canceled) { // its parts may be incomplete
			q.Got(&store.Batch{Err: store.ErrCanceled})
			continue
		}
		if err == nil {
			err = r.finish(ctx, q, limits)
		}
		q.got.Err = err
		q.Got(q.got)
	}
}
