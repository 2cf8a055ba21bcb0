package events

import (
	"hash/maphash"
	"slices"
	"time"
)

// With events.requests_max above 1, the users and groups are divided among that many lanes. A request has the events
// of one lane, and may be sent beside earlier requests of other lanes. Only the first request in Feed.waiting is retried,
// split or set aside. So after a failure, the feed sends one request at a time until the back end has recovered.

// requestsMax is the number of slots in a lane's mask.
const requestsMax = 64

// lane is a set of the slots to which names hash. Lanes stay comparable when their number changes.
type lane uint64

// allLanes is for the events that no other may overtake.
const allLanes = ^lane(0)

// laneOf returns the lane of a user or group.
func (f *Feed) laneOf(name string) lane {
	lanes := f.Knobs.Requests.Get()
	if lanes == 1 {
		return allLanes
	}
	slot := int64(maphash.String(f.seed, name) % requestsMax)
	var own lane
	for other := range int64(requestsMax) {
		if other%lanes == slot%lanes {
			own |= 1 << other
		}
	}
	return own
}

// lastIn returns the last waiting request that shares a slot with a lane, or nil.
func (f *Feed) lastIn(l lane) *request {
	for _, r := range slices.Backward(f.waiting) {
		if r.lane&l != 0 {
			return r
		}
	}
	return nil
}

// gathering returns how long a request still waits for further events, or 0.
func (f *Feed) gathering(r *request) time.Duration {
	if r.closed || len(r.text) >= bodySize || f.isClosing() || f.lastIn(r.lane) != r {
		return 0
	}
	return max(0, time.Until(r.at.Add(gather)))
}

// nextBeside is the part of nextRequest that finds a request behind the first one.
func (f *Feed) nextBeside() (send func(), wait time.Duration) {
	if f.retry.Failures > 0 || f.retargeted || f.serial || f.aside.unproven+f.aside.urgent > 0 {
		return nil, 0
	}
	var taken lane
	for i, r := range f.waiting {
		if taken == allLanes {
			break
		}
		isFree := i > 0 && r.lane&taken == 0 && !r.beside && !r.failed
		taken |= r.lane
		if !isFree {
			continue
		}
		if rest := f.gathering(r); rest > 0 {
			wait = earlier(wait, rest)
			continue
		}
		r.closed, r.beside = true, true
		target, sender := f.Target, f.sender
		return func() { f.finishBeside(r, f.post(sender, reloaded(target), r) == nil) }, 0
	}
	return nil, wait
}

// finishBeside records the result of a request from nextBeside. One that has failed waits until it is the first.
func (f *Feed) finishBeside(r *request, accepted bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r.beside, r.failed = false, !accepted
	if i := slices.Index(f.waiting, r); accepted && i >= 0 { // a 410 may have emptied the queue
		f.waiting = slices.Delete(f.waiting, i, i+1)
		f.account(r, "")
	}
}

// earlier returns the shorter of two waits, where 0 stands for none.
func earlier(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
