package fleet

import (
	"sync"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
)

// changes collects the users and groups whose receivers or logs have changed. The router reports them under its own
// locks, where the fleet's lock cannot be taken.
type changes struct {
	mu     sync.Mutex
	names  []recent.Name
	offers []routing.Offer
	turns  []userTurn

	shares []sharedUsers
	shared partition.Set // of all calls of Share
}

func (f *Fleet) namesOf(users, groups []string) []partition.Name {
	names := make([]partition.Name, 0, len(users)+len(groups))
	for _, user := range users {
		names = append(names, f.userName(user))
	}
	for _, group := range groups {
		names = append(names, f.groupName(group))
	}
	return names
}

// Known is for router.Config.
func (f *Fleet) Known(group bool, name []byte, known bool) {
	if !f.active.Load() {
		return
	}
	f.Changed(recent.Name{IsUser: !group, Text: string(name)})
	if group && known { // a login calls Announce, but a follow does not
		f.wake()
	}
}

// Listen subscribes to a user without a connection, for as long as the process runs.
func (f *Fleet) Listen(user string) {
	name := recent.Name{IsUser: true, Text: user}
	f.listened.Store(name, true)
	if f.active.Load() {
		f.Changed(name)
	}
}

// Changed is described at recent.Peers.
func (f *Fleet) Changed(name recent.Name) {
	f.changes.mu.Lock()
	defer f.changes.mu.Unlock()
	if last := len(f.changes.names) - 1; last < 0 || f.changes.names[last] != name {
		f.changes.names = append(f.changes.names, name)
	}
}

func (f *Fleet) applyChanges() {
	f.changes.mu.Lock()
	names, turns, shares, offers := f.changes.names, f.changes.turns, f.changes.shares, f.changes.offers
	f.changes.names, f.changes.turns, f.changes.shares, f.changes.offers = nil, nil, nil, nil
	f.changes.mu.Unlock()
	for _, c := range shares {
		f.applyShare(c)
	}
	for _, o := range offers {
		f.core.Offer(o)
	}
	for _, t := range turns {
		f.core.SetOnline(t.user, t.online)
	}
	for _, name := range names {
		f.updateSubscription(name)
	}
}

// updateSubscription asks for the messages of a name for as long as it has a receiver, a log or a held answer.
func (f *Fleet) updateSubscription(name recent.Name) {
	update := f.core.Unsubscribe
	_, listened := f.listened.Load(name)
	switch log := f.router.Logs.Of(name).Status(); {
	case log.Active || listened || f.router.HasReceivers(name) || !name.IsUser && f.router.Answers.Holds(name.Text):
		update = f.core.Subscribe
	case log.Exists:
		update = f.core.Hold
	}
	update(partition.NameOf(!name.IsUser, []byte(name.Text)))
	if pinned := f.currentPins().Pinned(!name.IsUser, []byte(name.Text)); pinned != 0 {
		update(pinned)
	}
}

// subscribeAll gives a new state machine the names and rooms that the node has.
func (f *Fleet) subscribeAll() {
	f.router.Logs.SetPeers(f)
	for _, record := range f.inherited {
		_ = f.core.Import(record) // at worst a room reports its members again
	}
	f.inherited = nil
	f.router.Names(f.updateSubscription)
	if f.Online != nil {
		f.Online.Each(f.core.KnownOnline)
	}
	f.router.Presence.Reported(func(group, user, info string) {
		f.core.Known(group, user, info)
		f.core.Attend(group, user, info, true)
	})
}

// Announce is described at conn.Others.
func (f *Fleet) Announce(users, groups []string, done func(confirmed bool)) (waits bool) {
	if !f.linked.Load() && !f.apart.Load() {
		return false
	}
	names := f.namesOf(users, groups)
	shared := f.anyShared(users)
	await := func() bool {
		f.core.Flush() // this node confirms its own subscriptions at once
		if shared {
			return f.awaitWithSharing(names, done)
		}
		return f.core.Await(names, done)
	}
	if f.mu.TryLock() {
		f.step(func() { waits = await() })
		f.gateway.Start()
		return waits
	}
	f.doLater(func() {
		if !await() {
			done(true)
		}
	})
	return true
}

// CheckOwner is described at routing.Node. It passes while the nodes disagree on the member list.
func (f *Fleet) CheckOwner(member string) bool {
	confirmed := true
	if f.linked.Load() {
		f.do(func() { confirmed = !f.core.Agreed() || f.core.CheckOwner(member) })
	}
	return confirmed
}
