// Package history remembers what happened to recent messages, without their payloads, in a fixed
// amount of memory. Event loops and publishers each collect entries in a Writer, and move them to
// the node's Log in batches. Writing keeps no index. A query makes a filter of each
// full chunk that it reads, so that later queries skip most chunks.
package history

import (
	"context"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// BytesMax is the largest size of a log.
const BytesMax = 1 << 30

const (
	chunkBytes = 64 << 10
	chunksMin  = 4
)

// Config is what New needs.
type Config struct {
	Clock func() int64 // ns of the node's clock
	// Flush has the event loops flush their writers before a query. It may be nil.
	Flush func(context.Context)
}

// Log is a node's history. It is safe for concurrent use, and a nil Log records nothing.
type Log struct {
	Config
	process uint64 // see Call
	on      atomic.Bool
	seed    maphash.Seed  // of the filters
	query   chan struct{} // held by the running query

	mu      sync.Mutex
	mapping *slab.Mapping
	memory  []byte
	limit   int     // chunks
	free    []int   // offsets of chunks that were used before
	high    int     // offset of the first chunk that was never used
	sealed  bool    // no older entries can be taken over
	lists   [2]list // successes and failures
}

const (
	successes = iota
	failures
)

func listOf(k Kind) int {
	if k >= Dropped {
		return failures
	}
	return successes
}

// list is a sequence of chunks, oldest first.
type list struct {
	chunks []chunk
	first  int   // number of the first chunk; a chunk keeps its number
	since  int64 // no later entry has been evicted
}

type chunk struct {
	offset, used int
	last         int64   // time of the latest entry
	filter       *filter // nil until a query has read the full chunk
}

// New returns a log that is off until Resize. It uses memory only as it fills.
func New(c Config) (*Log, error) {
	m, err := slab.Map("history", BytesMax)
	if err != nil {
		return nil, err
	}
	return &Log{Config: c, seed: maphash.MakeSeed(), process: rand.Uint64N(1<<17) << 32, query: make(chan struct{}, 1), mapping: m, memory: slab.Slice[byte](m, 0, BytesMax)}, nil
}

// Resize sets the size in bytes, at most BytesMax, and gives surplus memory back. 0 turns the log
// off, and any other size is at least 256 KiB.
func (l *Log) Resize(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.memory == nil {
		return
	}
	if l.limit == 0 {
		l.lists[successes].since = l.Clock()
		l.lists[failures].since = l.lists[successes].since
	}
	if l.limit = 0; bytes > 0 {
		l.limit = max(chunksMin, int(bytes/chunkBytes))
	}
	l.on.Store(l.limit > 0)
	for l.used() > l.limit {
		offset := l.evict()
		_ = l.mapping.Discard(int64(offset), chunkBytes) // or the memory stays in use
		l.free = append(l.free, offset)
	}
}

// Close frees the log. Later entries are ignored.
func (l *Log) Close() error {
	l.Resize(0)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.memory = nil
	return l.mapping.Close()
}

// On reports whether entries are recorded.
func (l *Log) On() bool { return l != nil && l.on.Load() }

// Call returns the Ref for a call's receipt. The next process counts its receipts from 1 again.
func (l *Log) Call(receipt uint32) uint64 { return l.process | uint64(receipt) }

// Add records an entry with the current time. It takes the log's lock, so hot paths use a Writer.
func (l *Log) Add(e *Entry) {
	if l.On() {
		var room [256]byte
		e.At = l.Clock()
		l.append(listOf(e.Kind), e.appendTo(room[:0]), e.At)
	}
}

func (l *Log) used() int { return len(l.lists[successes].chunks) + len(l.lists[failures].chunks) }

// append adds whole entries that fit into a chunk, and of which none is later than last.
func (l *Log) append(to int, entries []byte, last int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.limit == 0 {
		return
	}
	s := &l.lists[to]
	if n := len(s.chunks); n == 0 || s.chunks[n-1].used+len(entries) > chunkBytes {
		offset := l.take()
		s.chunks = append(s.chunks, chunk{offset: offset})
	}
	c := &s.chunks[len(s.chunks)-1]
	c.used += copy(l.memory[c.offset+c.used:], entries)
	c.last = max(c.last, last)
}

func (l *Log) take() (offset int) {
	switch n := len(l.free); {
	case l.used() >= l.limit:
		return l.evict()
	case n > 0:
		offset, l.free = l.free[n-1], l.free[:n-1]
		return offset
	}
	l.high += chunkBytes
	return l.high - chunkBytes
}

// evict removes the oldest successes, or the oldest failures if those fill more than half of the log.
func (l *Log) evict() (offset int) {
	s := &l.lists[successes]
	if len(l.lists[failures].chunks) > l.limit/2 {
		s = &l.lists[failures]
	}
	c := s.chunks[0]
	s.chunks = s.chunks[:copy(s.chunks, s.chunks[1:])]
	s.first++
	l.sealed = true
	s.since = max(s.since, c.last)
	return c.offset
}

// scan calls f with a copy of each chunk of a list, newest first, until f returns false. It skips a chunk whose filter
// is not wanted, and holds the lock only while it copies. It returns the time from which the list was complete.
// The caller holds Log.query.
func (l *Log) scan(of int, wanted func(*filter) bool, f func(entries []byte) bool) (since int64) {
	s := &l.lists[of]
	var entries []byte
	l.mu.Lock()
	defer l.mu.Unlock()
	newest := s.first + len(s.chunks) - 1
	for i, more := newest, true; more && i >= s.first; i-- {
		c := s.chunks[i-s.first]
		if c.filter != nil && !wanted(c.filter) {
			continue
		}
		entries = append(entries[:0], l.memory[c.offset:c.offset+c.used]...)
		l.mu.Unlock()
		if c.filter == nil && i < newest { // only the newest chunk still grows
			c.filter = newFilter(l.seed, entries)
		}
		if c.filter == nil || wanted(c.filter) {
			more = f(entries)
		}
		l.mu.Lock()
		if i >= s.first {
			s.chunks[i-s.first].filter = c.filter
		}
	}
	return s.since
}
