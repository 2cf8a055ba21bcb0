package broker

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
)

// dedup remembers hashes for a window of time, in levels of buckets with eight slots. Each hash belongs to one bucket
// of each level. A new level, which doubles the slots, is added when all buckets of a hash are full, so the memory
// follows the rate of IDs. A hash never moves, because a queued message refers to its slot. With all levels in use,
// the oldest hash of those buckets is evicted, which shortens the window.
type dedup struct {
	first  uint64         // the number of buckets of the first level, a power of two
	locks  [64]sync.Mutex // the buckets of a hash all belong to the lock of its low bits
	levels []level
	// eviction is the latest eviction within the window: its time in the upper half, and 1 + the age of its hash.
	eviction atomic.Uint64
}

// level is a part of the table. Its buckets are numbered from offset.
type level struct {
	offset, size uint64
	once         sync.Once
	buckets      atomic.Pointer[[]bucket] // nil until the level is needed
}

// firstLevelEntries is the size of the first level of a large table.
const firstLevelEntries = 1 << 17

const bucketSize = 8

type bucket [bucketSize]dedupEntry

type dedupEntry struct {
	hash uint64 // 0 is free
	at   uint32 // ms clock
	kind targetKind
}

// targetKind separates a user from a group of the same name. The values are part of the handover format.
type targetKind uint32

const (
	_ targetKind = iota
	targetUser
	targetGroup // or everybody
)

func newDedup(entries int) *dedup {
	total := uint64(1) << bits.Len(uint(max(1, entries/bucketSize)-1))
	d := &dedup{first: min(total, firstLevelEntries/bucketSize)}
	d.levels = make([]level, bits.Len64(total/d.first))
	d.levels[0].size = d.first
	for i := 1; i < len(d.levels); i++ {
		d.levels[i].offset, d.levels[i].size = d.first<<(i-1), d.first<<(i-1)
	}
	return d
}

// lockOf returns the lock for a hash, or for the number of a bucket.
func (d *dedup) lockOf(hash uint64) *sync.Mutex { return &d.locks[hash&(d.first-1)&63] }

// levelOf returns the level of a slot, or nil if the table is smaller.
func (d *dedup) levelOf(place uint32) *level {
	if i := bits.Len64(uint64(place-1) / bucketSize / d.first); i < len(d.levels) {
		return &d.levels[i]
	}
	return nil
}

// bucketOf returns the bucket of a hash, and the number of its first slot. It allocates the level.
func (l *level) bucketOf(hash uint64) (b *bucket, place uint32) {
	l.once.Do(func() { l.buckets.Store(new(make([]bucket, l.size))) })
	i := hash & (l.size - 1)
	return &(*l.buckets.Load())[i], uint32(l.offset+i)*bucketSize + 1
}

// remember records a hash, which must not be 0, and returns its slot, which is never 0. seen reports that the hash
// was recorded for this kind of target less than window ms ago.
func (d *dedup) remember(hash uint64, kind targetKind, now, window uint32) (place uint32, seen bool) {
	mu := d.lockOf(hash)
	mu.Lock()
	defer mu.Unlock()
	var oldest *dedupEntry
	var oldestAge uint32
	for i := range d.levels {
		l := &d.levels[i]
		if oldest != nil && oldestAge >= window && l.buckets.Load() == nil {
			continue
		}
		b, first := l.bucketOf(hash)
		for k := range b {
			e, age := &b[k], ^uint32(0)
			if e.hash != 0 {
				age = msclock.Since(now, e.at)
			}
			if age < window && e.hash == hash && e.kind == kind {
				return 0, true
			}
			if oldest == nil || age > oldestAge {
				oldest, oldestAge, place = e, age, first+uint32(k)
			}
		}
	}
	if oldestAge < window {
		d.eviction.Store(uint64(now)<<32 | uint64(oldestAge+1))
	}
	*oldest = dedupEntry{hash, now, kind}
	return place, false
}

// shortWindow returns the age at which a hash was last evicted, or 0 if none was during the last window ms.
func (d *dedup) shortWindow(now, window uint32) time.Duration {
	e := d.eviction.Load()
	if e == 0 {
		return 0
	}
	if msclock.Since(now, uint32(e>>32)) >= window {
		d.eviction.CompareAndSwap(e, 0) // before the clock wraps
		return 0
	}
	return time.Duration(uint32(e)) * time.Millisecond
}

// forget undoes a remember with the given slot and time. No client has received the message, so it may be sent
// again.
func (d *dedup) forget(place, at uint32) {
	l, number := d.levelOf(place), uint64(place-1)/bucketSize
	if l == nil {
		return
	}
	mu := d.lockOf(number)
	mu.Lock()
	defer mu.Unlock()
	b, _ := l.bucketOf(number)
	if e := &b[(place-1)%bucketSize]; e.at == at { // otherwise it was evicted
		e.hash = 0
	}
}

// restore puts a hash into its old slot, because a queued message refers to that slot. If the table has another size,
// the hash gets a new slot, as with remember.
func (d *dedup) restore(place uint32, e dedupEntry) {
	if l := d.levelOf(place); l != nil {
		mu := d.lockOf(e.hash)
		mu.Lock()
		b, first := l.bucketOf(e.hash)
		fits := place-first < bucketSize && b[place-first].hash == 0
		if fits {
			b[place-first] = e
		}
		if mu.Unlock(); fits {
			return
		}
	}
	d.remember(e.hash, e.kind, e.at, ^uint32(0))
}

// all yields the used slots. No other method may run meanwhile.
func (d *dedup) all(yield func(place uint32, e dedupEntry) bool) {
	for i := range d.levels {
		l := &d.levels[i]
		buckets := l.buckets.Load()
		if buckets == nil {
			continue
		}
		for n := range *buckets {
			for k, e := range &(*buckets)[n] {
				if e.hash != 0 && !yield(uint32(int(l.offset)+n)*bucketSize+uint32(k)+1, e) {
					return
				}
			}
		}
	}
}
