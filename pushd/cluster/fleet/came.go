package fleet

import (
	"iter"
	"slices"
	"sync"

	"github.com/pushfleet/pushfleet/pushd/broker/publish"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
)

// arrivals gathers who has come.
type arrivals struct {
	wake    chan struct{}
	telling sync.RWMutex // held until who was taken is told
	crew    crew[func(sure bool)]

	mu        sync.Mutex
	hashes    []uint64
	count     uint64          // of all so far
	confirmed uint64          // so many of them all peers know
	last      [1 << 11]uint64 // by hash, which of them came last
}

// Came is called when a user or a group is new on this node. It does not wait.
func (f *Fleet) Came(who publish.Address) {
	if f.all.Load() == 0 {
		return
	}
	a, hash := &f.came, hashOf(who)
	a.mu.Lock()
	a.count++
	a.hashes, a.last[hash%uint64(len(a.last))] = append(a.hashes, hash), a.count
	a.mu.Unlock()
	signal(a.wake)
}

// tellCame tells of all who have come before it was called, and returns how many those are.
func (f *Fleet) tellCame() (count uint64) {
	a := &f.came
	a.telling.Lock()
	defer a.telling.Unlock()
	a.mu.Lock()
	all, count := a.hashes, a.count
	a.hashes = nil
	a.mu.Unlock()
	for some := range slices.Chunk(all, hashesMax) {
		record := hashes(kindCame, some...)
		f.each(f.all.Load(), func(p *peer) { _ = p.link.Reply(record) }) // who misses it forgets all that it knows of this node
	}
	return count
}

// Announce is described at session.Others.
func (f *Fleet) Announce(users, groups []string, then func(sure bool)) (waits bool) {
	if f.all.Load() == 0 {
		return false
	}
	a := &f.came
	a.mu.Lock()
	for hash := range hashesOf(users, groups) {
		waits = waits || a.last[hash%uint64(len(a.last))] > a.confirmed
	}
	a.mu.Unlock()
	if waits && !a.crew.add(then) {
		then(false)
	}
	return waits
}

// confirm waits until the others know who has come. One that is silent need not: by then it
// does not rely on what it knows of this node. Nor the next process of one, which knows nothing.
func (f *Fleet) confirm(all []func(sure bool)) {
	count := f.tellCame()
	to := f.all.Load() &^ f.where(link.Silent, link.Changing)
	sure := to&^f.round(to, nil, false)&f.where(link.Up) == 0
	if sure {
		f.came.mu.Lock()
		f.came.confirmed = count
		f.came.mu.Unlock()
	}
	for _, then := range all {
		then(sure)
	}
}

func hashesOf(users, groups []string) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for i, names := range [][]string{users, groups} {
			for _, name := range names {
				if !yield(hashOf(publish.Address{Group: i > 0, Name: []byte(name)})) {
					return
				}
			}
		}
	}
}
