package service

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Clients choose the names of refused groups, so their number and length are limited. A connection beyond these limits
// still counts as unserved, until its next subscription succeeds.
const (
	refusalsPerConn = 16
	refusalsPerLoop = 1 << 16
	groupBytesMax   = 255
)

// Refusal is a subscription that a connection lacks.
type Refusal struct {
	Group, Reason string
	At            uint32 // ms clock
}

type refusal struct {
	Refusal
	counter *groupCounter
	seen    uint64 // the counter at the last call of missed
}

// refusals holds the refused subscriptions of a loop.
type refusals struct {
	wanted *Wanted
	bySlot map[uint32][]refusal
	count  int
}

// Refuse records a refused subscription of a connection in the set.
func (u *Unserved) Refuse(slot uint32, r Refusal) {
	u.Fail(slot, Unsubscribed, r.Reason, r.At)
	all := u.refused.bySlot[slot]
	if len(all) == refusalsPerConn || u.refused.count == refusalsPerLoop || len(r.Group) > groupBytesMax || indexOf(all, r.Group) >= 0 {
		return
	}
	r.Group = strings.Clone(r.Group) // do not keep the whole request
	counter := u.refused.wanted.acquire(r.Group)
	u.refused.bySlot[slot] = append(all, refusal{r, counter, counter.messages.Load()})
	u.refused.count++
}

// Settle records that a connection in the set has joined a group, or no longer wants it.
func (u *Unserved) Settle(slot uint32, group string) {
	all := u.refused.bySlot[slot]
	if i := indexOf(all, group); i >= 0 {
		u.refused.wanted.release(group)
		u.refused.count--
		all = slices.Delete(all, i, i+1)
		u.refused.bySlot[slot] = all
	}
	if len(all) == 0 {
		delete(u.refused.bySlot, slot)
		u.entry(slot).reason[Unsubscribed] = 0
	}
}

// Refusals returns the subscriptions that a connection lacks.
func (u *Unserved) Refusals(slot uint32) (all []Refusal) {
	for _, r := range u.refused.bySlot[slot] {
		all = append(all, r.Refusal)
	}
	return all
}

func indexOf(all []refusal, group string) int {
	return slices.IndexFunc(all, func(r refusal) bool { return r.Group == group })
}

func (r *refusals) removeAll(slot uint32) {
	for _, one := range r.bySlot[slot] {
		r.wanted.release(one.Group)
		r.count--
	}
	delete(r.bySlot, slot)
}

// missed returns the number of messages to a connection's refused groups since the last call.
func (r *refusals) missed(slot uint32) (messages uint64) {
	all := r.bySlot[slot]
	for i := range all {
		now := all[i].counter.messages.Load()
		messages += now - all[i].seen
		all[i].seen = now
	}
	return messages
}

// Wanted counts the messages to the groups that some connection of the node was refused. In a fleet, a group's messages
// reach a node only while the group has a member there. The zero value is ready, and safe for concurrent use.
type Wanted struct {
	any    atomic.Bool
	mu     sync.RWMutex
	groups map[string]*groupCounter
}

type groupCounter struct {
	messages atomic.Uint64
	refusals int // guarded by Wanted.mu
}

// Published counts a message to a group.
func (w *Wanted) Published(group []byte) {
	if !w.any.Load() {
		return
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	if counter := w.groups[string(group)]; counter != nil && len(group) > 0 {
		counter.messages.Add(1)
	}
}

func (w *Wanted) acquire(group string) *groupCounter {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.groups == nil {
		w.groups = map[string]*groupCounter{}
	}
	if w.groups[group] == nil {
		w.groups[group] = &groupCounter{}
	}
	w.groups[group].refusals++
	w.any.Store(true)
	return w.groups[group]
}

func (w *Wanted) release(group string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.groups[group].refusals--
	if w.groups[group].refusals == 0 {
		delete(w.groups, group)
	}
	w.any.Store(len(w.groups) > 0)
}
