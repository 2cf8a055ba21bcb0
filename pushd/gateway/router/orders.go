package router

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// ErrOrders is the answer to an order too many.
var ErrOrders = errors.New("the node has reached its limit of membership overrides and bans; try again later or raise the knob orders.max")

// Orders are what back ends have said of users: who is in a group, who is not,
// and who is to stay away. They are for connections to come; who gives one sees to
// those that are open, after it was given. Safe for concurrent use.
type Orders struct {
	knobs *Knobs
	count atomic.Int64 // mostly there are none, and nobody waits for the lock

	mu    sync.RWMutex
	users map[string][]order
	swept time.Time
}

// order is about a group, or a bar if that has no name.
type order struct {
	group string
	in    bool
	until time.Time
}

// Bar keeps a user away for a time; 0 lets it come again. The error is ErrOrders.
func (o *Orders) Bar(user string, length time.Duration) error {
	return o.give(user, order{until: time.Now().Add(length)})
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

// Member says for orders.ttl whether a user is in a group. The error is ErrOrders.
func (o *Orders) Member(user, group string, in bool) error {
	return o.give(user, order{group, in, time.Now().Add(o.knobs.OrdersTTL.Get())})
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

// Order is a ban, or with a Group a membership override, as nodes pass it on.
type Order struct {
	User  string        `json:"user"`
	Group string        `json:"group,omitempty"`
	In    bool          `json:"in,omitempty"`
	Left  time.Duration `json:"left_ns"`
}

// All returns the orders that are in force.
func (o *Orders) All() (all []Order) {
	o.mu.RLock()
	defer o.mu.RUnlock()
	for user, orders := range o.users {
		for _, e := range orders {
			if left := time.Until(e.until); left > 0 {
				all = append(all, Order{user, e.group, e.in, left})
			}
		}
	}
	return all
}

// Adopt takes an order from another node, unless this node has one about the same thing, or no room.
func (o *Orders) Adopt(from Order) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.count.Load() >= o.knobs.OrdersMax.Get() || slices.ContainsFunc(o.users[from.User], func(e order) bool { return e.group == from.Group }) {
		return false
	}
	o.users[from.User] = append(o.users[from.User], order{from.Group, from.In, time.Now().Add(from.Left)})
	o.count.Add(1)
	return true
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

// give replaces the order about the same thing.
func (o *Orders) give(user string, e order) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := time.Now()
	if o.count.Load() >= o.knobs.OrdersMax.Get() && now.Sub(o.swept) > time.Second {
		for u := range o.users {
			o.keep(u, func(old order) bool { return now.Before(old.until) })
		}
		o.swept = now
	}
	o.keep(user, func(old order) bool { return old.group != e.group && now.Before(old.until) })
	switch {
	case !now.Before(e.until):
		return nil // it says no more than that the one before is void
	case o.count.Load() >= o.knobs.OrdersMax.Get():
		return ErrOrders
	}
	o.users[user] = append(o.users[user], e)
	o.count.Add(1)
	return nil
}

func (o *Orders) keep(user string, which func(order) bool) {
	old := o.users[user]
	n := len(old)
	left := slices.DeleteFunc(old, func(e order) bool { return !which(e) })
	o.count.Add(int64(len(left) - n))
	if len(left) == 0 {
		delete(o.users, user)
		return
	}
	o.users[user] = left
}
