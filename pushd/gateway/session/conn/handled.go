package conn

import (
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/lockout"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// This file follows messages beyond the socket. A client says how long it has tried to connect, and sends receipts for
// the messages that its application has finished. Neither costs anything when a live message is written.

// handledMax limits the time that one message adds to the measure, so that a few hanging handlers do not make up the
// mean of a whole node.
const handledMax = 5 * time.Minute

// arrival is how a session has begun. It has 8 bytes. An upgrade drops it, because it matters only for a moment.
type arrival struct {
	awayMS  uint32 // for how long before the connection the client was waiting for its messages
	polled  bool   // that time was the pause between two polls
	unheard bool   // the client reports its failures, and has not shown yet that the login has reached it
}

// CountArrival notes what a request says about its client, after CountConnect. It returns protocol.Hello.Sample.
func (r *Records) CountArrival(slot uint32, c *Conn, req *wire.Request) (sample string) {
	if !c.Is(flagCounted) || !req.Reports {
		return ""
	}
	a := &r.arrivals[slot]
	a.unheard = true
	if waited := uint32(req.Waited.Milliseconds()); waited > a.awayMS {
		a.awayMS, a.polled = waited, false
	}
	if !req.Receipts { // only a pong may show that the client has connected
		r.pingSoon(slot, c)
	}
	user := r.node.Router.First(r.Handle(slot), c.Users)
	if user == "" {
		return ""
	}
	if req.Page != "" && req.Last == "" {
		r.countRestart(slot, c, user, req.Page)
	}
	if req.Samples {
		return r.outcomes.AskForSample(user)
	}
	return ""
}

// countRestart records the login of a page's new client. The fleet's list of users covers the pages that change nodes.
func (r *Records) countRestart(slot uint32, c *Conn, user, page string) {
	r.outcomes.Attempted(r.AppName(c), lockout.Attempt{User: service.Hash(user), Kind: pushdapi.RequestReconnect, Position: service.Hash(page),
		Session: r.sessionHash(c), Replayed: true})
	if r.restarts.Repeats(user, page, r.NowMS) {
		r.Fail(slot, c, service.Reconnecting, pushdapi.ReconnectNewClient)
	}
}

// Heard records a command or a pong. It proves that the login has reached the client, which ends the client's reports.
func (r *Records) Heard(slot uint32, c *Conn) {
	if a := &r.arrivals[slot]; a.unheard {
		a.unheard = false
		r.CountReport(r.node.Router.First(r.Handle(slot), c.Users), pushdapi.Report{Stage: pushdapi.StageOpen})
	}
}

// waitedOutside returns for how long a message has waited for a client that was between two polls or trying to connect.
// older is the time by which the message is older than the connection, and age the rest of its age.
func (r *Records) waitedOutside(slot uint32, c *Conn, older, age time.Duration) time.Duration {
	a := r.arrivals[slot]
	wait := min(older, time.Duration(a.awayMS)*time.Millisecond)
	switch {
	case a.polled && age <= pushdapi.Timely && age+wait > pushdapi.Timely:
		r.Fail(slot, c, service.Behind, "poll")
	case !a.polled && wait > pushdapi.Overdue:
		r.Fail(slot, c, service.Reconnecting, pushdapi.ReconnectWaited)
	}
	return wait
}

// StoredBefore returns by how much a stored message is older than a connection whose client was waiting for it, or 0.
func (r *Records) StoredBefore(slot uint32, c *Conn, msg slab.Ref) time.Duration {
	age := time.Duration(r.NowMS-c.Opened()) * time.Millisecond
	if age > router.ReturnTime || r.arrivals[slot].awayMS == 0 {
		return 0
	}
	stored, known := store.TimeOfTail(r.node.Messages.Tail(msg))
	if !known {
		return 0
	}
	return time.Since(stored) - age
}

// CountReceipt adds a client's receipt to the measure. If the application has finished nothing, an overdue message
// counts with its age so far.
func (r *Records) CountReceipt(slot uint32, c *Conn, receipt protocol.Receipt) {
	if c.Is(flagsTest) {
		return
	}
	messages, inClient := receipt.Messages, time.Duration(receipt.TotalMS)*time.Millisecond/time.Duration(max(1, receipt.Messages))
	if longest := time.Duration(receipt.LongestMS) * time.Millisecond; longest > pushdapi.Overdue {
		r.Fail(slot, c, service.Unhandled, "timeout")
		if messages == 0 {
			messages, inClient = 1, longest
		}
	}
	if messages == 0 {
		return
	}
	age, afterWrite := r.writtenAge(slot), float64(r.Cols.RTT[slot])/2e6+min(inClient, handledMax).Seconds()
	r.Ledger.Of(c.Queue.App).Handle(min(messages, max(1, c.Queue.Seq)), age, afterWrite) // a client cannot outweigh its own messages
	r.Cols.AddHandled(slot, age+afterWrite, r.NowMS)
}

// writtenAge returns the seconds from the publish to the write of a connection's latest messages.
func (r *Records) writtenAge(slot uint32) float64 {
	if win := atomic.LoadUint32(&r.Cols.WinOf[slot]); win != 0 {
		return float64(r.Cols.Service[win-1].Age[1])
	}
	return 0
}

// HandlerFailed counts a connection as unserved after a report of its client, which CountReport has counted.
func (r *Records) HandlerFailed(slot uint32, c *Conn, reason string) {
	if r.markUnserved(slot, c) {
		r.unserved.Fail(slot, service.Failing, reason, r.NowMS)
	}
}

// endHandling forgets the arrival and the receipts of a session.
func (r *Records) endHandling(slot uint32) {
	if r.arrivals[slot] != (arrival{}) { // the column takes no memory while no client uses it
		r.arrivals[slot] = arrival{}
	}
	r.Cols.ClearHandled(slot)
}
