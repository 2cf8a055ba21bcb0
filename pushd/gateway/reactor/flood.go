package reactor

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Accepting a connection only to close it costs CPU time too, and a flood would leave little for the others. So the
// loop then empties a short listen queue once per tick, and the kernel ignores the connections that do not fit.

const (
	// A flood begins with more than floodRatio shed connections for each one that is kept, and at least floodMin.
	floodRatio = 4
	floodMin   = 256
	// floodQueueMin lets a node that has kept hardly any connections recover.
	floodQueueMin = 16
	floodPeriod   = time.Second
)

// flood counts the connections of one listener in a period.
type flood struct {
	since          int64
	accepted, shed int
	queue          int // the length of the listen queue; 0 without a flood
}

// review ends a period of some ticks. During a flood, the queue holds three times the connections that are kept in
// one tick, so that the node can keep more when it has the time.
func (f *flood) review(now int64, ticks int) {
	kept := f.accepted - f.shed
	begins := f.shed >= floodMin && f.shed > floodRatio*kept
	continues := f.queue > 0 && f.shed > kept/2
	queue := 0
	if begins || continues {
		queue = min(backlog, max(floodQueueMin, f.queue/2, 3*kept/ticks))
	}
	*f = flood{since: now, queue: queue}
}

// Shed says that Handler.Open is closing a new socket for lack of CPU time. Call it on the loop.
func (l *Loop) Shed(from *Listener) {
	if from.Inherited == 0 { // the queue of an inherited socket belongs to its creator
		l.lists[slices.Index(l.Listeners, from)].flood.shed++
	}
}

func (l *Loop) tickFloods() {
	for i := range l.lists {
		li := &l.lists[i]
		before := li.flood.queue
		if before > 0 {
			li.pending = true
		}
		if elapsed := time.Duration(l.now - li.flood.since); elapsed >= floodPeriod {
			li.flood.review(l.now, max(1, int(elapsed/l.TickEvery())))
		}
		if li.flood.queue != before {
			li.resizeQueue()
		}
	}
}

// endFlood gives the listen queue its usual length.
func (li *listening) endFlood() {
	if li.flood.queue > 0 {
		li.flood.queue = 0
		li.pending = true
		li.resizeQueue()
	}
}

func (li *listening) resizeQueue() {
	length := li.flood.queue
	if length == 0 {
		length = backlog
	}
	_ = unix.Listen(li.fd, length) // cannot fail on a socket that listens
}
