package fleet

import (
	"context"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/grouplog"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// standby connects the node's replay logs to their second copies; routing/standby.go describes those. It implements
// router.Standby and routing.HoldingHost.
type standby struct{ *Fleet }

// logChange is a call of router.Standby that waits for the fleet's lock.
type logChange struct {
	group, ended bool
	name         string
	position     uint64
}

// setInFleet says whether other nodes may have messages for this node's users and groups.
func (f *Fleet) setInFleet(inFleet bool) {
	if inFleet {
		f.router.SetStandby(standby{f})
	} else {
		f.router.SetStandby(nil)
	}
}

func (s standby) note(c logChange) {
	s.changes.mu.Lock()
	defer s.changes.mu.Unlock()
	s.changes.logs = append(s.changes.logs, c)
}

func (s standby) Renumbered(group bool, name string) { s.note(logChange{group: group, name: name}) }

func (s standby) Ended(group bool, name string, position uint64) {
	s.note(logChange{group: group, ended: true, name: name, position: position})
}

func (s standby) Erase(user string) { s.do(func() { s.core.DropHeld(s.userName(user)) }) }

func (s standby) HoldLimits() routing.HoldLimits {
	k := s.router.Knobs()
	return routing.HoldLimits{TTL: k.ReplayTTL.Get(), UserMessages: int(k.ReplayMessages.Get()), GroupMessages: int(k.LogMessages.Get()),
		Bytes: int(s.router.ReplayBytes()), PositionTTL: k.PositionTTL.Get(), PositionBytes: int(k.PositionBytes.Get()),
		CopyBytes: int(s.answerMax())}
}

func (s standby) Identify(body []byte) (step, id uint64) {
	mark, id := s.gateway.Identify(body)
	return cursor.Step(mark), id
}

func (f *Fleet) applyLogChange(c logChange) {
	name := f.NameOf(c.group, []byte(c.name))
	switch {
	case c.ended:
		f.core.EndOffer(name, f.logPosition(c.position))
	case f.Knobs.ReplayTTL.Get() > 0:
		f.core.Offer(name, c.name)
	}
}

func (f *Fleet) logPosition(sum uint64) routing.LogPosition {
	return routing.LogPosition{Sum: sum, Broadcasts: f.router.Activity.EverSent(grouplog.Broadcasts)}
}

func (s standby) ReadLog(t routing.Ticket, group bool, name string, copied *routing.LogCopy) {
	s.respond(t, func() []byte {
		sum, ok := s.router.Recent(group, name, func(msg slab.Ref, step, mark uint64) bool {
			return copied.Add(step, func() ([]byte, time.Duration) { return s.gateway.Describe(msg, name, mark) })
		})
		if !ok {
			return nil
		}
		return copied.EndAt(s.logPosition(sum))
	})
}

// offerIfDue offers the logs that have a new standby, or that their standby has lost. The fleet's lock is held.
func (f *Fleet) offerIfDue() {
	due := f.core.OffersDue()
	if due == nil {
		return
	}
	f.offering.Add(1)
	f.after(0, func() {
		defer f.offering.Add(-1)
		if !f.gateway.Begin() {
			return
		}
		defer f.gateway.End()
		f.router.EachLog(func(group bool, name []byte) {
			if due(f.NameOf(group, name)) {
				standby{f}.Renumbered(group, string(name))
			}
		})
	})
}

// HasStandbys reports whether another node can hold this node's logs.
func (f *Fleet) HasStandbys() bool { return len(f.successors()) > 0 }

// PassOn waits until other nodes hold this node's logs, and the logs that only this node holds for others.
// It returns false if ctx has ended before.
func (f *Fleet) PassOn(ctx context.Context) bool {
	var passed func() bool
	f.do(func() { passed = f.passOn() })
	return passed == nil || f.await(ctx, passed)
}

// passOn returns the condition of PassOn. Both need the fleet's lock.
func (f *Fleet) passOn() (passed func() bool) {
	done := f.core.PassOn()
	return func() bool {
		if f.offering.Load() > 0 {
			return false
		}
		f.applyChanges() // the offers of a round that has just ended
		return done()
	}
}

// StandbyOf returns the node that holds the second copy of a user's replay buffer, or "".
func (f *Fleet) StandbyOf(user string) (node string) {
	if f.linked.Load() {
		f.do(func() { node = f.core.StandbyOf(f.userName(user)) })
	}
	return node
}

// heldSnapshot returns nil if a log lacks the position of a request.
func (f *Fleet) heldSnapshot(q *replay.Request, held routing.Held) *replay.Snapshot {
	messages := make([]replay.HeldMessage, len(held.Messages))
	for i, m := range held.Messages {
		messages[i].Mark, _ = f.gateway.Identify(m.Body)
		messages[i].Restore = func() slab.Ref { return f.gateway.Restore(m.Body, f.now()-m.At, q.User, "") }
	}
	return f.router.SnapshotOfHeld(q, held.Heads, messages, held.Broadcasts)
}

// heldGroup returns the log that this node holds for a group, or nil. The fleet's lock is held.
func (f *Fleet) heldGroup(group string) *grouplog.Held {
	held := f.core.Held(f.groupName(group), "")
	if held.Heads == nil {
		return nil
	}
	log := &grouplog.Held{Heads: held.Heads, Messages: make([]grouplog.HeldMessage, len(held.Messages))}
	for i, m := range held.Messages {
		age := f.now() - m.At
		log.Messages[i] = grouplog.HeldMessage{Step: m.Step, Age: age, Restore: func() slab.Ref { return f.gateway.Restore(m.Body, age, "", group) }}
	}
	return log
}
