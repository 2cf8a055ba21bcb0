package broker

import (
	"math/bits"
	"sync"

	"github.com/pushfleet/pushfleet/internal/msclock"
)

// dedup remembers hashes for a window of time in a fixed table. Each hash belongs to one bucket of eight slots. A
// full bucket evicts its oldest hash, so a burst of IDs shortens the window and never grows the memory.
type dedup struct {
	mask    uint64 // number of buckets - 1
	once    sync.Once
	locks   [64]sync.Mutex // a bucket belongs to the lock of its low bits
	buckets []bucket       // made with the first id
}

const bucketSize = 8

type bucket [bucketSize]struct {
	hash uint64 // 0 is free
	at   uint32 // ms clock
	kind targetKind
}

// targetKind separates a user from a group of the same name. It is not part of the hash, so that the hashes stay
// valid across an upgrade from release 0.3.0 and a downgrade to it.
type targetKind uint32

const (
	targetUnknown targetKind = iota // inherited from a release that records no kind; matches both kinds
	targetUser
	targetGroup // or everybody
)

func newDedup(entries int) *dedup {
	n := max(1, entries/bucketSize)
	return &dedup{mask: 1<<bits.Len(uint(n-1)) - 1}
}

func (d *dedup) bucket(hash uint64) (*bucket, *sync.Mutex) {
	d.once.Do(func() { d.buckets = make([]bucket, d.mask+1) })
	i := hash & d.mask
	return &d.buckets[i], &d.locks[i&63]
}

// remember records a hash, which must not be 0, and returns its slot, which is never 0. seen reports that the hash
// was recorded for this kind of target less than window ms ago.
func (d *dedup) remember(hash uint64, kind targetKind, now, window uint32) (place uint32, seen bool) {
	b, mu := d.bucket(hash)
	mu.Lock()
	defer mu.Unlock()
	old, age := 0, uint32(0)
	for i := range b {
		e := &b[i]
		same := e.hash == hash && (e.kind == kind || e.kind == targetUnknown)
		switch {
		case same && msclock.Since(now, e.at) < window:
			return 0, true
		case same || e.hash == 0: // expired or free
			old, age = i, ^uint32(0)
		case msclock.Since(now, e.at) > age:
			old, age = i, msclock.Since(now, e.at)
		}
	}
	b[old].hash, b[old].at, b[old].kind = hash, now, kind
	return uint32(hash&d.mask)*bucketSize + uint32(old) + 1, false
}

// forget undoes a remember with the given slot and time. No client has received the message, so it may be sent
// again.
func (d *dedup) forget(place, at uint32) {
	b, mu := d.bucket(uint64(place-1) / bucketSize)
	mu.Lock()
	defer mu.Unlock()
	if e := &b[(place-1)%bucketSize]; e.at == at { // otherwise it was evicted
		e.hash = 0
	}
}
