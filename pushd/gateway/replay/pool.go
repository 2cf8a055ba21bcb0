// Package replay keeps the recent messages of each resumable user, and decides what a returning client has missed.
//
// A user's Buffer is a sequence of positions. Each position is one of three things:
//   - a message;
//   - a hole, which gives a gap to every client that resumes from an earlier position;
//   - the head of a segment. A segment holds the messages that one client has missed on another node.
//     Only a client whose position is inside the segment reads it, and all other clients skip it.
//
// The package does not know users' names or connections. Package router finds a user's buffer and locks its Shard.
package replay

import (
	"math/rand/v2"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// Config is the argument of NewPool.
type Config struct {
	Messages    *slab.Messages
	MessagesMax *knob.Int // per buffer
	Activity    *Activity
	Clock       func() uint32 // the node's millisecond clock
	Epoch       string        // the prefix of this node's positions; empty on a standalone node
}

// Pool is the state that the shards of a node share. It is safe for concurrent use.
type Pool struct {
	config  Config
	bytes   atomic.Int64
	inFleet atomic.Bool // see SetInFleet
	mirrors atomic.Bool // see Mirror
}

// NewPool returns a pool without shards.
func NewPool(c Config) *Pool { return &Pool{config: c} }

// Bytes returns the size of the buffered messages. A message that is in two buffers counts twice.
func (p *Pool) Bytes() int64 { return p.bytes.Load() }

// entryOverhead is added to the size of each buffered message.
const entryOverhead = 64

func (p *Pool) cost(msg slab.Ref) int64 {
	return int64(p.config.Messages.Meta(msg).Len) + entryOverhead
}

func (p *Pool) retain(entries []entry) {
	for _, e := range entries {
		if e.msg != 0 {
			p.config.Messages.Retain(e.msg, 1)
		}
	}
}

func (p *Pool) release(entries []entry) {
	for _, e := range entries {
		if e.msg != 0 {
			p.config.Messages.Release(e.msg)
		}
	}
}

// Shard stores buffers outside the Go heap. The caller must serialize all calls to a shard and its buffers.
type Shard struct {
	// Renumbered is told the owner of a buffer whose standby must learn its number. It must not call the shard.
	Renumbered func(owner uint32)

	pool        *Pool
	headers     []header
	entries     []entry
	freeHeaders slab.FreeList
	freeEntries slab.FreeList
	start       uint32              // the first position of the next new buffer
	byUse       list                // the buffers with entries, least recently used first
	idle        list                // the buffers without a connection, oldest first
	incomplete  map[uint32]bool     // by buffer; see Buffer.MarkIncomplete
	dropped     map[uint32]uint32   // by buffer; see Buffer.NoteDrops
	arrivals    map[uint32]arrival  // by buffer
	imported    map[uint32]imported // by buffer
	sweptAt     uint32              // see ExpireImports
}

// NewShard takes the memory for the given number of buffers from m.
func (p *Pool) NewShard(m *slab.Mapping, buffers int64) *Shard {
	headers := slab.Take[header](m, buffers+1)
	return &Shard{
		pool:       p,
		headers:    headers,
		entries:    slab.Take[entry](m, 4*buffers+1<<16),
		byUse:      list{headers: headers, kind: listByUse},
		idle:       list{headers: headers, kind: listIdle},
		incomplete: map[uint32]bool{},
		dropped:    map[uint32]uint32{},
		arrivals:   map[uint32]arrival{},
		imported:   map[uint32]imported{},
	}
}

// Create returns the index of a new buffer. owner is the caller's number for the user, and must not be 0.
// The caller must not create more buffers than it has passed to NewShard.
func (s *Shard) Create(owner uint32) uint32 {
	i := s.freeHeaders.Take(len(s.headers), func(i uint32) *uint32 { return &s.headers[i].head })
	if i == 0 {
		panic("replay: more buffers than users")
	}
	s.headers[i] = header{owner: owner, pos: s.start, base: s.start, polled: s.pool.config.Activity.total.Load()}
	if s.pool.inFleet.Load() { // so that no number of an earlier buffer is valid in this one
		s.headers[i].skew = rand.Uint32()
		s.Buffer(i).Renumbered()
	}
	return i
}

// Buffer returns the buffer with an index from Create.
func (s *Shard) Buffer(index uint32) Buffer {
	return Buffer{header: &s.headers[index], shard: s, index: index}
}

// Counts returns the number of buffers, the number of those that are idle, and the number of their entries.
func (s *Shard) Counts() (buffers, idle, entries int64) {
	return int64(s.freeHeaders.Live()), s.idle.length, int64(s.freeEntries.Live())
}

// Expired returns a buffer that has been idle for at least ttl milliseconds, if there is one.
func (s *Shard) Expired(now, ttl uint32) (Buffer, bool) {
	b := s.Buffer(s.idle.first)
	return b, b.index != 0 && msclock.Since(now, b.idleAt) >= ttl
}

// EvictionAge returns the milliseconds since the last use of the buffer that Evict would clear.
func (s *Shard) EvictionAge(now uint32) (age uint32, ok bool) {
	return msclock.Since(now, s.headers[s.byUse.first].usedAt), s.byUse.first != 0
}

// Evict clears the least recently used buffer. It returns false if all buffers are empty.
func (s *Shard) Evict() bool {
	if s.byUse.first == 0 {
		return false
	}
	s.Buffer(s.byUse.first).Clear()
	return true
}

func (s *Shard) now() uint32 { return s.pool.config.Clock() }
