// Package admission makes the logins of an event loop wait their turn, so that a reconnect storm neither delays the
// connected clients nor collapses.
//
// A login waits in a [Queue] before it has cost any real work: a TLS client with its ClientHello, and any other client
// with its request. The [Pacer] says when the loop has time for the next login, and [Loop.Run] has three rules:
//
//   - The oldest login comes first, whatever its kind.
//   - While many clients give up, the newest comes first, because the oldest would leave before its hello.
//   - A login is refused only when it has waited for the whole limit. [Loop.Defer] gives it a time to return.
//
// The package has no goroutines or I/O. Times are nanoseconds of the node's clock. Only a loop may use its values,
// except for the [Quota], which the loops share.
package admission

import "time"

const (
	// LongWait is the wait from which a login counts as delayed.
	LongWait = time.Second
	// refusalsPerTurn limits how long the refusals of a long queue delay the messages. They need no other pacing,
	// because they come no faster than their clients have arrived.
	refusalsPerTurn = 64
)

// Loop is the logins that wait on one event loop.
type Loop struct {
	Pacer
	Requests   Queue                // complete requests
	Handshakes Queue                // TLS handshakes; the first request after one does not wait again
	WaitMax    func() time.Duration // after which a login is refused

	rate         rate
	returns      returns
	refusedUntil int64 // the end of the rateWindow after the last refusal
	unknownUntil int64 // the same for the last refusal without a time to return
}

// Len returns the number of waiting logins.
func (l *Loop) Len() int { return l.Requests.Len() + l.Handshakes.Len() }

// Enter reports whether a login of one of the loop's queues may begin at once. If not, the login waits in that queue.
func (l *Loop) Enter(q *Queue, slot uint32, now int64) (hasTurn bool) {
	if l.Len() == 0 && !q.blocked() {
		hasTurn, _ = l.Ready(now)
	}
	if hasTurn {
		l.charge(q.Cost)
	} else {
		q.Push(slot, now)
	}
	return hasTurn
}

// Leave removes the login of a connection that has closed, if it was waiting.
func (l *Loop) Leave(q *Queue, slot uint32, now int64) {
	since, waited := q.remove(slot)
	if waited && now-since > int64(LongWait) {
		l.rate.abandoned++
	}
}

// Run refuses the logins that have waited too long, and serves as many others as the node has time for. Call it at the
// end of each loop iteration. If again is true, it has more to do after pause, which is 0 for the next iteration.
func (l *Loop) Run(now int64) (again bool, pause time.Duration) {
	if l.Len() > 0 || l.rate.measuring {
		l.rate.advance(now)
		overdue := l.refuseOverdue(now)
		again, pause = l.serve(now)
		if overdue {
			again, pause = true, 0
		}
		l.rate.measuring = l.Len() > 0
	}
	l.endTurn()
	return again, pause
}

// refuseOverdue reports whether it may have left some for the next iteration.
func (l *Loop) refuseOverdue(now int64) (more bool) {
	limit, refused := now-int64(l.WaitMax()), 0
	for _, q := range [...]*Queue{&l.Requests, &l.Handshakes} {
		for ; refused < refusalsPerTurn && q.Len() > 0 && q.peek(false).since <= limit; refused++ {
			l.refusedUntil = now + int64(rateWindow)
			q.Refuse(q.pop(false))
		}
	}
	return refused == refusalsPerTurn
}

func (l *Loop) serve(now int64) (again bool, pause time.Duration) {
	newest := l.rate.manyGiveUp()
	for q := l.next(newest); q != nil; q = l.next(newest) {
		if ready, pause := l.Ready(now); !ready {
			return true, pause
		}
		l.rate.count()
		l.charge(q.Cost)
		q.Serve(q.pop(newest))
	}
	return false, 0
}

// next returns the queue with the oldest or the newest login that can begin, or nil.
func (l *Loop) next(newest bool) (next *Queue) {
	for _, q := range [...]*Queue{&l.Requests, &l.Handshakes} {
		if q.Len() > 0 && !q.blocked() && (next == nil || (q.peek(newest).since > next.peek(newest).since) == newest) {
			next = q
		}
	}
	return next
}

// Defer reserves a time at which a refused client is to return, and returns the delay until then.
func (l *Loop) Defer(now int64) time.Duration { return l.returns.reserve(now, l.rate.perSecond()) }

// Dismiss records the refusal of a client that cannot be given a time, or would ignore it.
func (l *Loop) Dismiss(now int64) { l.unknownUntil = now + int64(rateWindow) }

// Overloaded reports whether the loop has lately refused logins, or many clients give up.
func (l *Loop) Overloaded(now int64) bool { return now < l.refusedUntil || l.givingUp() }

func (l *Loop) givingUp() bool { return l.Len() > 0 && l.rate.manyGiveUp() }

// Backlog describes the logins that a loop has yet to serve. The backlogs of several loops add up.
type Backlog struct {
	Waiting  int64         // logins in the queues
	Deferred int64         // clients that were refused, and whose time to return has not come
	Oldest   time.Duration // the wait of the first login in a queue
	Rate     float64       // logins per second that were served while others waited; 0 if unknown
	Partial  bool          // further clients have left without a time to return, and cannot be counted
}

// Add merges the backlog of another loop.
func (b *Backlog) Add(other Backlog) {
	b.Waiting += other.Waiting
	b.Deferred += other.Deferred
	b.Oldest = max(b.Oldest, other.Oldest)
	b.Rate += other.Rate
	b.Partial = b.Partial || other.Partial
}

// Backlog returns the state of both queues.
func (l *Loop) Backlog(now int64) Backlog {
	b := Backlog{Waiting: int64(l.Len()), Deferred: l.returns.pending(now), Partial: now < l.unknownUntil || l.givingUp()}
	for _, q := range [...]*Queue{&l.Requests, &l.Handshakes} {
		if q.Len() > 0 {
			b.Oldest = max(b.Oldest, time.Duration(now-q.peek(false).since))
		}
	}
	if b.Waiting+b.Deferred > 0 {
		b.Rate = l.rate.perSecond()
	}
	return b
}
