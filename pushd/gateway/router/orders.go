package router

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
)

// ErrOrders refuses an order whose quota is full.
var ErrOrders = errors.New("the node has reached its limit of membership overrides, bans or logouts for this application; try again later or raise the knob orders.max")

// Orders are what back ends have said of users: who is in a group, who is not,
// and who is to stay away. They are for connections to come; who gives one sees to
// those that are open, after it was given. Safe for concurrent use.
type Orders struct {
	knobs *Knobs
	apps  apps.Set
	count atomic.Int64 // mostly there are none, and nobody waits for the lock

	mu       sync.RWMutex
	users    map[string][]order
	quotas   map[quotaKey]*quota
	swept    time.Time
	versions versions
}

// order is about a group, or a bar if that has no name.
type order struct {
	group string
	in    bool
	until time.Time
	quota *quota
}

// Barred tells whether a user is to stay away.
func (o *Orders) Barred(user string) bool { return o.BarredFor(user) > 0 }

// BarredFor is how long a user is still to stay away.
func (o *Orders) BarredFor(user string) (left time.Duration) {
	for _, e := range o.about(user, func(e order) bool { return e.group == "" }) {
		left = time.Until(e.until)
	}
	return left
}

// Groups are those that a user is to be in.
func (o *Orders) Groups(user string) (groups []string) {
	for _, e := range o.about(user, func(e order) bool { return e.in }) {
		groups = append(groups, e.group)
	}
	return groups
}

// KeptOut tells whether one of the users is not to be in a group.
func (o *Orders) KeptOut(users []string, group string) bool {
	return slices.ContainsFunc(users, func(u string) bool {
		return len(o.about(u, func(e order) bool { return e.group == group && !e.in })) > 0
	})
}

// Order is a ban, or with a Group a membership override, as nodes pass it on. See also LoginBan.
type Order struct {
	User  string        `json:"user"`
	Group string        `json:"group,omitempty"`
	In    bool          `json:"in,omitempty"`
	Left  time.Duration `json:"left_ns"` // 0 lifts a ban
	// Stamp is when a back end gave the order, in µs since 1970. It is 0 for an order of release 0.3.0.
	Stamp int64 `json:"stamp,omitempty"`
}

// Revokes reports whether an order takes access away. It then applies to open connections even if it cannot be recorded.
func (o Order) Revokes() bool { return !o.In }

// Give records a back end's order, unless a later one about the same thing is known. It sets a missing Stamp, and
// the Left of an override, which lasts for orders.ttl. The error is ErrOrders.
func (o *Orders) Give(given *Order) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	known := o.versions.stampOf(subject{given.User, given.Group})
	if given.Stamp == 0 {
		given.Stamp = max(time.Now().UnixMicro(), known+1)
	}
	if !given.IsBan() {
		given.Left = o.knobs.OrdersTTL.Get()
	}
	if !o.wins(given) {
		return nil
	}
	return o.put(given)
}

// Adopt takes another node's copy of an order, and reports whether the copy is news. The error is ErrOrders.
func (o *Orders) Adopt(from Order) (news bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.wins(&from) {
		return false, nil
	}
	return true, o.put(&from)
}

// wins reports whether an order replaces the known one. Of two with the same stamp, a removal wins.
func (o *Orders) wins(given *Order) bool {
	s := subject{given.User, given.Group}
	known, old := o.versions.stampOf(s), o.find(s)
	if given.Stamp == 0 {
		return known == 0 && old.until.IsZero()
	}
	return given.Stamp > known || given.Stamp == known && old.in && !given.In && given.Left > 0
}

// Superseded reports whether a later order about the same thing is known.
func (o *Orders) Superseded(given Order) bool {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return given.Stamp < o.versions.stampOf(subject{given.User, given.Group})
}

// All returns the orders that are in force, and the ended orders that must still replace the copies of other nodes.
func (o *Orders) All() (all []Order) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	now := time.Now()
	for s, v := range o.versions.of {
		if e := o.find(s); now.Before(v.until) {
			all = append(all, Order{s.user, s.group, e.in, max(0, e.until.Sub(now)), v.stamp})
		}
	}
	return all
}

// find returns the zero order if there is none.
func (o *Orders) find(s subject) order {
	for _, e := range o.users[s.user] {
		if e.group == s.group {
			return e
		}
	}
	return order{}
}

// Any tells whether there is any order.
func (o *Orders) Any() bool { return o.count.Load() > 0 }

func (o *Orders) about(user string, which func(order) bool) (found []order) {
	if !o.Any() {
		return nil
	}
	o.mu.RLock()
	defer o.mu.RUnlock()
	for _, e := range o.users[user] {
		if which(e) && time.Now().Before(e.until) {
			found = append(found, e)
		}
	}
	return found
}

// put replaces the order about the same thing. The lock is held.
func (o *Orders) put(given *Order) error {
	now := time.Now()
	s := subject{given.User, given.Group}
	o.sweepVersions(now)
	if q := o.quotaOf(s); given.Left > 0 && !now.Before(o.find(s).until) && o.reaches(q, o.knobs.OrdersMax.Get(), now) {
		q.refused = true
		return ErrOrders
	}
	o.keep(s.user, func(old order) bool { return old.group != s.group && now.Before(old.until) })
	if given.Left > 0 {
		o.add(s, given.In, now.Add(given.Left))
	}
	// The time counts from the stamp, so that copies of an ended order do not keep each other alive.
	remembered := time.Until(time.UnixMicro(given.Stamp).Add(o.knobs.OrdersTTL.Get()))
	o.versions.set(s, given.Stamp, now.Add(max(given.Left, remembered)))
	return nil
}

// add appends an order, even beyond its quota. The lock is held.
func (o *Orders) add(s subject, in bool, until time.Time) {
	q := o.quotaOf(s)
	o.users[s.user] = append(o.users[s.user], order{s.group, in, until, q})
	q.used++
	o.count.Add(1)
}

func (o *Orders) keep(user string, which func(order) bool) {
	left := slices.DeleteFunc(o.users[user], func(e order) bool {
		if which(e) {
			return false
		}
		e.quota.used--
		o.count.Add(-1)
		return true
	})
	if len(left) == 0 {
		delete(o.users, user)
		return
	}
	o.users[user] = left
}
