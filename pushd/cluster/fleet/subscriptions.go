package fleet

import (
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// changes collects the users and groups that enter and leave the routing table. The table reports
// them under its own locks, where the fleet's lock cannot be taken.
type changes struct {
	mu    sync.Mutex
	list  []change
	logs  []logChange
	turns []userTurn

	shares []sharedUsers
	shared partition.Set // of all calls of Share
}

type change struct {
	name  subscription
	group string // empty for a user
	known bool
}

// lingering holds the groups whose last member has left. The node stays subscribed to them for
// replay.ttl, so that it can tell a returning member whether there was a message.
type lingering struct {
	since map[string]time.Duration
	queue []emptyGroup

	changes handover.Changes // for a successor process
}

func (l *lingering) remove(group string) {
	if _, ok := l.since[group]; ok {
		delete(l.since, group)
		l.changes.Note(group)
	}
}

type emptyGroup struct {
	name  string
	since time.Duration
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
	c := change{name: f.subscriptionOf(group, name), known: known}
	if group {
		c.group = string(name)
	}
	f.changes.mu.Lock()
	f.changes.list = append(f.changes.list, c)
	f.changes.mu.Unlock()
	if group && known { // a login calls Announce, but a follow does not
		f.wake()
	}
}

func (f *Fleet) applyChanges() {
	f.changes.mu.Lock()
	list, turns, shares, logs := f.changes.list, f.changes.turns, f.changes.shares, f.changes.logs
	f.changes.list, f.changes.turns, f.changes.shares, f.changes.logs = nil, nil, nil, nil
	f.changes.mu.Unlock()
	for _, c := range shares {
		f.applyShare(c)
	}
	for _, c := range logs {
		f.applyLogChange(c)
	}
	for _, t := range turns {
		f.core.SetOnline(t.user, t.online)
	}
	for _, c := range list {
		switch {
		case c.known:
			f.lingering.remove(c.group)
			c.name.each(f.core.Subscribe)
		case c.group != "":
			f.linger(c.group)
		default:
			c.name.each(f.core.Unsubscribe)
		}
	}
}

func (f *Fleet) linger(group string) {
	l, now := &f.lingering, f.now()
	if l.since == nil {
		l.since = map[string]time.Duration{}
	}
	l.since[group], l.queue = now, append(l.queue, emptyGroup{group, now})
	l.changes.Note(group)
}

func (f *Fleet) expireGroups() {
	l, before := &f.lingering, f.now()-f.Knobs.ReplayTTL.Get()-routing.TickEvery
	for ; len(l.queue) > 0 && l.queue[0].since < before; l.queue = l.queue[1:] {
		if g := l.queue[0]; l.since[g.name] == g.since {
			l.remove(g.name)
			f.subscriptionOf(true, []byte(g.name)).each(f.core.Unsubscribe)
			f.router.Unwatch(g.name)
		}
	}
}

// subscribeAll gives a new state machine the names and rooms that the node has.
func (f *Fleet) subscribeAll() {
	if f.router.Logs.SetPeers(f); f.inherited == nil {
		f.router.UnwatchAll()
	}
	for _, record := range f.inherited {
		_ = f.core.Import(record) // at worst a room reports its members again
	}
	f.inherited = nil
	for group := range f.lingering.since {
		f.subscriptionOf(true, []byte(group)).each(f.core.Subscribe)
	}
	f.router.Names(func(group bool, name []byte) {
		if f.subscriptionOf(group, name).each(f.core.Subscribe); group {
			f.lingering.remove(string(name))
		}
	})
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
