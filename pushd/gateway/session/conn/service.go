package conn

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/pushd/meter/msclock"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// This file connects the events of a connection to the measure of service; see package service.

// flagsTest are those of the connections that only test the node. Their successes would hide that real clients fail.
const flagsTest = FlagCheckUser | FlagListenerCheck

// flagsUnmeasured are those of the connections that are owed no messages.
const flagsUnmeasured = flagsTest | flagSilent

// Account counts the messages that were offered to a connection since the last call, and those that were written.
func (r *Records) Account(slot uint32, c *Conn, written service.Deliveries, bytes uint32) {
	offered := r.Queues.Account(&c.Queue, slot, written.Count, bytes, written.AgeSum.Seconds(), r.NowMS64())
	if c.Is(flagsUnmeasured) {
		return
	}
	account := r.Ledger.Of(c.Queue.App)
	account.Owe(uint64(offered))
	account.Deliver(written)
}

// Discard empties the queue of a session that ends.
func (r *Records) Discard(slot uint32, c *Conn) {
	r.Account(slot, c, service.Deliveries{}, 0)
	r.Queues.Discard(&c.Queue, slot, push.DropClosed)
}

// Delivered returns the age that counts for a message that has just been written: its own, or that of the messages
// that the client is still reading. The message has waited for transit on its way to this node, for earlier before
// the connection began, and for local since then.
func (r *Records) Delivered(slot uint32, c *Conn, transit, earlier, local time.Duration) (age time.Duration) {
	age = transit + local
	if earlier > 0 {
		age += r.waitedOutside(slot, c, earlier, age)
	}
	if age <= pushdapi.Timely && !c.Is(flagUnserved) {
		return age
	}
	if awake, ok := r.wakes.Awake(slot, r.NowMS); ok && local > awake { // nobody waited before that
		age -= local - awake
		local = awake
	}
	switch {
	case local > pushdapi.Timely && c.Is(flagPaced):
		r.Fail(slot, c, service.Delayed, pushdapi.DelayPaced)
	case local > pushdapi.Timely:
		r.Fail(slot, c, service.Delayed, pushdapi.DelayQueue)
	case transit+local > pushdapi.Timely:
		r.Fail(slot, c, service.Delayed, pushdapi.DelayTransit)
	}
	if c.Is(flagUnserved) {
		r.unserved.SetWaited(slot, uint32(age.Milliseconds()))
		age = max(age, r.Behind(slot))
		r.unserved.Delivered(slot, age <= pushdapi.Timely, r.NowMS)
	}
	return age
}

// WaitedMS returns the age at which the latest message of a connection was written. It is 0 if the client is served.
func (r *Records) WaitedMS(slot uint32) uint32 {
	if !r.conns[slot].Is(flagUnserved) {
		return 0
	}
	return r.unserved.Waited(slot)
}

// Dropped counts a message that a connection's queue has dropped.
func (r *Records) Dropped(slot uint32, c *Conn, why push.DropReason) {
	switch {
	case c.Is(flagsUnmeasured):
	case why == push.DropCoalesced: // the client is owed only the newest value
		r.Ledger.Of(c.Queue.App).Waive()
	case why == push.DropClosed && c.Is(FlagResume): // it is owed again when the client returns
		r.Ledger.Of(c.Queue.App).Waive()
	case why == push.DropClosed:
		r.Ledger.Of(c.Queue.App).Lose(service.Loss(why), 1)
	default:
		r.lose(slot, c, service.Loss(why), 1)
		r.Fail(slot, c, service.Dropped, why.String())
	}
}

// CountGap counts a client that has missed messages and cannot get them. source says what lacks them. missed
// omits the messages that already count as lost, and is 1 if their number is unknown.
func (r *Records) CountGap(slot uint32, c *Conn, source string, missed uint32) {
	r.loseUnoffered(slot, c, service.LossGap, uint64(missed))
	r.Fail(slot, c, service.Gap, source)
}

// CountReturn records that a client has returned with a position, and is sent the messages after it or else a gap. The
// client is unserved if this node has replayed those messages before. The fleet's list of users covers other nodes.
func (r *Records) CountReturn(slot uint32, c *Conn, position string, replayed bool) {
	user := r.node.Router.First(r.Handle(slot), c.Users)
	if user == "" || c.Is(flagsTest) {
		return
	}
	r.outcomes.Attempted(r.AppName(c), lockout.Attempt{User: service.Hash(user), Position: service.Hash(position), Session: r.sessionHash(c), Replayed: replayed})
	if replayed && r.replays.Repeats(user, position, r.NowMS) {
		r.Fail(slot, c, service.Delayed, pushdapi.DelayRepeated)
	}
}

// sessionHash differs for the connections of one user on all nodes.
func (r *Records) sessionHash(c *Conn) uint32 { return service.Hash(r.node.Epoch) ^ c.Opened() }

// NoteDrops lets the gap at a client's return omit the dropped messages that it has not been told of, because they
// already count as lost. Call it when the end of a connection is decided.
func (r *Records) NoteDrops(slot uint32, c *Conn) {
	if untold := int32(c.Queue.Seq - c.Queue.Sent - c.Queue.Count); untold > 0 && c.Is(FlagResume) {
		if log, _ := r.node.Router.UserLog(r.Handle(slot), c.Users); log.Exists() {
			log.NoteDrops()
		}
	}
}

// loseUnoffered counts messages that have never reached the connection's queue.
func (r *Records) loseUnoffered(slot uint32, c *Conn, why service.Loss, n uint64) {
	if c.Is(flagsUnmeasured) {
		return
	}
	r.Ledger.Of(c.Queue.App).Owe(n)
	r.lose(slot, c, why, n)
}

func (r *Records) lose(slot uint32, c *Conn, why service.Loss, n uint64) {
	r.Ledger.Of(c.Queue.App).Lose(why, n)
	r.Queues.Lose(&c.Queue, slot, uint32(n), r.NowMS64())
}

// Hold counts a connection as unserved while a message for it waits for the budget of broadcast.rate_max. published is
// the message's time on the ms clock.
func (r *Records) Hold(slot uint32, c *Conn, published uint32) {
	r.Fail(slot, c, service.Delayed, pushdapi.DelayPaced)
	if c.Is(flagUnserved) {
		c.Set(flagPaced)
		r.unserved.Hold(slot, published)
	}
}

// Fail counts the user of an open connection as unserved, unless its client is silent. It is cheap to call for each message.
func (r *Records) Fail(slot uint32, c *Conn, h service.Harm, reason string) {
	if !c.Silent() && r.markUnserved(slot, c) && r.unserved.Fail(slot, h, reason, r.NowMS) {
		r.outcomes.Failed(h.Kind(), r.AppName(c), reason, r.sessionClient(slot, c))
	}
}

// markUnserved adds a connection to the set, and returns false for one that does not belong there.
func (r *Records) markUnserved(slot uint32, c *Conn) bool {
	if c.State() != StateOpen || c.Is(flagsTest) {
		return false
	}
	if !c.Is(flagUnserved) {
		c.Set(flagUnserved)
		r.unserved.Add(slot, c.Queue.App, r.sessionClient(slot, c).FleetHash())
		r.reportState(slot, c)
	}
	return true
}

// Refused records a subscription that a connection lacks, until Settled or the end of the connection.
func (r *Records) Refused(slot uint32, c *Conn, refusal service.Refusal) {
	if r.markUnserved(slot, c) {
		r.unserved.Refuse(slot, refusal)
		r.Touched(slot)
	}
}

// Settled records that a connection has joined a group, or no longer wants it.
func (r *Records) Settled(slot uint32, c *Conn, group string) {
	if c.Is(flagUnserved) {
		r.unserved.Settle(slot, group)
		r.Touched(slot)
	}
}

// Harms describes the ways in which a connection is not served now.
func (r *Records) Harms(slot uint32, c *Conn) []pushdapi.Harm {
	if !c.Is(flagUnserved) {
		return r.unacked.Harms(slot, r.NowMS)
	}
	return append(r.unserved.Harms(slot, r.NowMS), r.unacked.Harms(slot, r.NowMS)...)
}

// UnservedUsers returns the users who are not served, as of the last second.
func (r *Records) UnservedUsers() service.Users { return r.unserved.Users() }

// SweepUnserved finds the connections that are served again. Call it at each tick. holding says that overdue group
// messages or broadcasts wait before the queues.
func (r *Records) SweepUnserved(holding bool) {
	r.pingEarly()
	r.wakes.Sweep(r.NowMS, r.recheck)
	r.unserved.Sweep(sweep{r, holding}, r.NowMS)
	r.unacked.Sweep(r.NowMS, func(slot uint32) { r.Ping(r.Handle(slot)) }, func(slot uint32) {
		if c := &r.conns[slot]; r.Behind(slot) == 0 { // otherwise the client has not read the message
			r.outcomes.Failed(pushdapi.RequestUnacked, r.AppName(c), "timeout", r.sessionClient(slot, c))
		}
	})
}

// AwaitAck records that a stored message was written. Only a WebSocket brings its own acknowledgements, and a client
// that sends receipts says itself when it is behind.
func (r *Records) AwaitAck(slot uint32, c *Conn) {
	if c.Proto() == push.ProtoWS && !c.Is(flagsTest) && !r.Client(slot).Receipts {
		r.unacked.Written(slot, c.Queue.App, r.NowMS)
	}
}

// Acked records that a client has sent an acknowledgement.
func (r *Records) Acked(slot uint32, c *Conn) {
	if !c.Is(flagsTest) {
		r.unacked.Acked(slot, c.Queue.App)
	}
}

// sweep implements service.Conns.
type sweep struct {
	*Records
	holding bool
}

func (s sweep) Silent(slot uint32) bool { return s.conns[slot].Silent() }

func (s sweep) Backlog(slot uint32) (overdue, behind bool) {
	at, waits := s.Queues.Oldest(&s.conns[slot].Queue)
	return waits && time.Duration(msclock.Since(s.NowMS, at))*time.Millisecond > pushdapi.Timely, s.Behind(slot) > 0 || s.wakes.Stalls(slot, s.NowMS)
}

func (s sweep) Held(slot, ageMS uint32) bool {
	if s.holding {
		s.Queues.Overdue(&s.conns[slot].Queue, slot, float64(ageMS)/1000, s.NowMS64())
	}
	return s.holding
}

func (s sweep) Missed(slot uint32, messages uint64) {
	s.loseUnoffered(slot, &s.conns[slot], service.LossUnsubscribed, messages)
}

func (s sweep) Served(slot uint32) {
	s.conns[slot].Clear(flagUnserved | flagPaced)
	s.reportState(slot, &s.conns[slot])
}

// endService takes a session out of the measure. Call it before the connection leaves its application.
func (r *Records) endService(slot uint32, c *Conn) {
	if c.Is(flagUnserved) {
		r.unserved.Remove(slot)
	}
	r.unacked.Remove(slot)
	if c.Is(flagCounted) {
		r.leaveCensus(slot, c)
	}
	r.endHandling(slot)
	if r.unanswered.has(slot) {
		r.unanswered.clear(slot)
	}
	r.wakes.Remove(slot)
	r.Cols.SetSilent(slot, 0)
	c.Clear(flagUnserved | flagPaced | flagCounted | flagSilent)
}
