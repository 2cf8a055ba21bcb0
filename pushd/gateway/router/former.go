package router

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// former keeps the last positions of logs that have ended, until their name gets a message. Only a node without peers
// sees all messages; in a fleet, the standbys keep such positions. The zero value is empty.
type former[T any] struct {
	seed        maphash.Seed
	generations []generation[T] // the oldest first
}

// generation is the positions that expire together.
type generation[T any] struct {
	began, last uint32 // ms clock
	closed      bool
	byHash      map[uint64]T
}

const (
	formerBytes = 48 // about the memory of a position
	generations = 4
)

func (f *former[T]) Len() (n int) {
	for _, g := range f.generations {
		n += len(g.byHash)
	}
	return n
}

func (f *former[T]) Put(name []byte, value T, now uint32) {
	if len(f.generations) == 0 {
		f.seed = maphash.MakeSeed()
	}
	if len(f.generations) == 0 || f.generations[len(f.generations)-1].closed {
		f.generations = append(f.generations, generation[T]{began: now, byHash: map[uint64]T{}})
	}
	newest := &f.generations[len(f.generations)-1]
	newest.byHash[maphash.Bytes(f.seed, name)] = value
	newest.last = now
}

// Take removes a position, and returns it.
func (f *former[T]) Take(name []byte) (value T, ok bool) {
	if len(f.generations) == 0 {
		return value, false
	}
	hash := maphash.Bytes(f.seed, name)
	for _, g := range f.generations {
		if value, ok = g.byHash[hash]; ok {
			delete(g.byHash, hash)
			break
		}
	}
	return value, ok
}

// Expire drops the oldest positions until none has outlived ttl milliseconds by much, and at most most are left.
func (f *former[T]) Expire(now, ttl uint32, most int) {
	for len(f.generations) > 0 {
		oldest := f.generations[0]
		if len(oldest.byHash) > 0 && msclock.Since(now, oldest.last) < ttl && f.Len() <= most {
			newest := &f.generations[len(f.generations)-1]
			newest.closed = newest.closed || len(newest.byHash) >= most/generations || msclock.Since(now, newest.began) >= ttl/generations
			return
		}
		f.generations[0] = generation[T]{}
		f.generations = f.generations[1:]
	}
}

// formerGroups is a former that is safe for concurrent use.
type formerGroups struct {
	used      atomic.Bool
	mu        sync.Mutex
	positions former[grouplog.Position]
}

func (f *formerGroups) put(group []byte, last grouplog.Position, now uint32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.used.Store(true)
	f.positions.Put(group, last, now)
}

func (f *formerGroups) take(group []byte) (grouplog.Position, bool) {
	if !f.used.Load() {
		return 0, false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.positions.Take(group)
}

func (f *formerGroups) expire(now, ttl uint32, most int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.positions.Expire(now, ttl, most)
	f.used.Store(f.positions.Len() > 0)
}

func (f *formerGroups) clear() { f.expire(0, 0, 0) }
