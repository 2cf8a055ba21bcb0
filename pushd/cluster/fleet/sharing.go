package fleet

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// sharedUsers is one call of Share.
type sharedUsers struct {
	partitions []partition.ID
	done       func() // may be nil
}

// Share is for router.Config.
func (f *Fleet) Share(users []string, done func()) {
	c := sharedUsers{done: done}
	for _, user := range users {
		c.partitions = append(c.partitions, partition.OfUser([]byte(user)))
	}
	if done != nil && !f.linked.Load() && !f.apart.Load() { // Announce does not wait either
		done()
		c.done = nil
	}
	f.changes.mu.Lock()
	if c.done != nil || slices.ContainsFunc(c.partitions, func(id partition.ID) bool { return !f.changes.shared.Has(id) }) {
		f.changes.shares = append(f.changes.shares, c) // a node without peers keeps these until it gets one
	}
	for _, id := range c.partitions {
		f.changes.shared.Add(id)
	}
	f.changes.mu.Unlock()
	if f.active.Load() {
		f.doSoon(func() {})
	}
}

func (f *Fleet) applyShare(c sharedUsers) {
	f.core.Share(c.partitions)
	if c.done != nil && !f.core.AwaitShared(func(bool) { c.done() }) {
		c.done()
	}
}

// anyShared reports whether the login of one of these users may still wait for the call of Share.
func (f *Fleet) anyShared(users []string) bool {
	f.changes.mu.Lock()
	defer f.changes.mu.Unlock()
	return slices.ContainsFunc(users, func(user string) bool { return f.changes.shared.Has(partition.OfUser([]byte(user))) })
}

// awaitWithSharing is routing.Node.Await and AwaitShared together.
func (f *Fleet) awaitWithSharing(names []partition.Name, done func(confirmed bool)) (waits bool) {
	missing, all := 0, true
	partDone := func(confirmed bool) {
		missing--
		all = all && confirmed
		if missing == 0 {
			done(all)
		}
	}
	if f.core.Await(names, partDone) {
		missing++
	}
	if f.core.AwaitShared(partDone) {
		missing++
	}
	return missing > 0
}

// SharedUsers is described at broker.Fleet.
func (f *Fleet) SharedUsers() *partition.Set { return f.shared.Load() }
