package backlog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	segmentLen      = 2048            // positions
	cachePeriod     = 5 * time.Second // the cache is dropped after a period without a hit
	cachePeriodsMax = 6               // and at the latest after this many
	entryOverhead   = 300             // bytes of a cached message besides its data
)

// Estimates of the server's work. The unit is the transfer of one small message in a range read.
// They decide only what is cached, and never what a client gets.
const (
	lookupCost = 4
	scanCost   = 0.02 // for passing one message or subject
	byteCost   = 1.0 / 4096
	blockBytes = streams.BlockBytes // the server never scans further for one lookup
	// loadShare is the share of a segment's cost that reads must have spent on it before it is loaded.
	// It is below 1 because a reconnect storm usually continues.
	loadShare = 0.3
)

// cache holds segments of the log during a reconnect storm. Each read charges its cost to the segments that would
// have saved it, and a segment is loaded once it has been charged enough. The work for the cache is therefore
// proportional to the work for the clients, whatever the size of the store.
type cache struct {
	client     *streams.Client
	storeBytes uint64
	start      uint64  // the position before the oldest message
	blockLen   float64 // messages in one of the server's blocks
	threshold  float64 // the charge at which a segment is loaded

	started atomic.Int64 // parts that have begun their lookups
	useful  atomic.Bool  // in this period, there was a hit or a load, and space was left

	mu       sync.Mutex         // also held while segments are loaded, so that each is loaded once
	charges  map[uint64]float64 // by segment number
	due      []uint64
	segments map[uint64]*segment
	bytes    int64
}

// segment number n covers the positions after n*segmentLen.
type segment struct {
	upto      uint64 // it has all messages up to here
	end       uint64 // its last position
	atHead    bool   // the replica had no message after upto
	bySubject map[string][]store.Message
}

// currentCache returns the cache, and starts a new one if the last has expired.
func (r *Reader) currentCache() *cache {
	if c := r.cache.Load(); c != nil {
		return c
	}
	c := newCache(r.client, &r.log.Info().State)
	r.cache.Store(c)
	r.expireCache(c, cachePeriodsMax)
	return c
}

func (r *Reader) expireCache(c *cache, periods int) {
	time.AfterFunc(cachePeriod, func() {
		useful := c.useful.Swap(false)
		if useful && periods > 1 {
			r.expireCache(c, periods-1)
			return
		}
		r.cache.CompareAndSwap(c, nil)
	})
}

// DropCache forgets the cached messages, because some were erased or replaced.
func (r *Reader) DropCache() { r.cache.Store(nil) }

func newCache(client *streams.Client, state *jetstream.StreamState) *cache {
	meanSize := float64(state.Bytes+entryOverhead) / float64(state.Msgs+1)
	loadCost := segmentLen * (1 + meanSize*byteCost)
	if state.NumDeleted > 0 { // the server then counts the remaining messages subject by subject
		loadCost += float64(state.NumSubjects) * scanCost
	}
	return &cache{client: client, storeBytes: state.Bytes, start: max(1, state.FirstSeq) - 1, blockLen: blockBytes / meanSize, threshold: loadShare * loadCost,
		charges: map[uint64]float64{}, segments: map[uint64]*segment{}}
}

// admit returns how many of the waiting parts may begin their lookups together. The number starts low, because
// the first lookups of a storm are expensive until they have shown which segments to load.
func (c *cache) admit(waiting int) int {
	n := min(waiting, lookupPartsMin+int(c.started.Load()/8), lookupPartsMax)
	c.started.Add(int64(n))
	return n
}

func (c *cache) inUse() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.segments)+len(c.due) > 0
}

// charge records a read that led from one position to another. scanned is set if the subject has a message
// before the first position, so that the server had to scan unless a new block began.
func (c *cache) charge(from, to uint64, scanned bool) {
	from = max(from, c.start)
	distance := float64(to - from)
	if to <= from || distance > c.blockLen {
		return
	}
	cost := float64(lookupCost)
	if scanned {
		cost += distance * scanCost * (1 - distance/c.blockLen)
	}
	first, last := from/segmentLen, (to-1)/segmentLen
	c.mu.Lock()
	defer c.mu.Unlock()
	var missing []uint64
	for n := first; n <= last; n++ {
		if c.charges[n] < c.threshold {
			missing = append(missing, n)
		}
	}
	for _, n := range missing {
		c.charges[n] += cost / float64(len(missing))
		if c.charges[n] >= c.threshold {
			c.due = append(c.due, n)
		}
	}
}

// advance moves parts through the cached segments that adjoin their positions.
func (c *cache) advance(ctx context.Context, parts []*part) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.due) > 0 {
		n := c.due[0]
		if c.segments[n] == nil { // otherwise an earlier attempt has failed
			c.segments[n] = &segment{upto: n * segmentLen, end: (n + 1) * segmentLen, bySubject: map[string][]store.Message{}}
		}
		if err := c.load(ctx, c.segments[n]); err != nil {
			return err
		}
		c.due = c.due[1:]
		c.markUseful()
	}
	// The head of the log must be read after all other messages of a part. If newer messages have pushed one of
	// those out of the store, only the count of the newer messages shows the loss.
	var refreshed *segment
	for _, p := range parts {
		if p.done {
			continue
		}
		s := c.copyTo(p)
		if s != nil && s.atHead && s != refreshed {
			if err := c.load(ctx, s); err != nil {
				return err
			}
			refreshed = s
			s = c.copyTo(p)
		}
		p.done = s != nil && s == refreshed && s.atHead
	}
	return nil
}

// markUseful keeps the cache for another period, unless it is full and should make way for other segments.
func (c *cache) markUseful() { c.useful.Store(c.bytes < c.client.Knobs.Cache.Get()) }

// copyTo adds cached messages to a part. It returns the incomplete segment at whose end the part has stopped, or nil.
func (c *cache) copyTo(p *part) *segment {
	for {
		s := c.segments[max(p.at, c.start)/segmentLen]
		if s == nil {
			return nil
		}
		for _, m := range s.bySubject[p.subject] {
			if m.Seq > p.at {
				p.add(m)
				c.markUseful()
			}
		}
		p.at = max(p.at, s.upto)
		if s.upto < s.end {
			return s
		}
	}
}

// load reads the rest of a segment, as far as inbox.cache_bytes_max allows.
func (c *cache) load(ctx context.Context, s *segment) error {
	limit := c.client.Knobs.Cache.Get()
	s.atHead = false
	for s.upto < s.end && c.bytes < limit && !s.atHead {
		left, err := c.client.GetRange(ctx, ">", s.upto, int(s.end-s.upto), rangeBytes, func(d streams.Direct) {
			if c.bytes >= limit {
				return
			}
			if d.Seq > s.end {
				s.upto = s.end
				return
			}
			c.bytes += int64(entryOverhead + len(d.Data))
			if c.bytes <= limit {
				s.upto = d.Seq
				s.bySubject[d.Subject] = append(s.bySubject[d.Subject], d.Message())
			}
		})
		if err != nil {
			return err
		}
		s.atHead = left == 0 && c.bytes < limit
	}
	return nil
}
