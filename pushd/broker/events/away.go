package events

import (
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// leaveAfter is how long a user or group is away before that is told: clients come back
// from a lost connection, and a long poll leaves with each answer.
const leaveAfter = 5 * time.Second

// awayMax bounds those whose leaving is yet to be told; beyond it the first is told early.
const awayMax = 100_000

type name struct {
	group bool
	text  string
}

// away are those who have left a moment ago.
type away struct {
	since map[name]time.Time
	order []left // the first to leave first; those who came back are still in it
}

type left struct {
	name
	at time.Time
}

// words are the types of events, and what names who it is.
func (n name) words(there bool) (kind, key string) {
	switch {
	case n.group && there:
		return "group.occupied", "group"
	case n.group:
		return "group.vacated", "group"
	case there:
		return "user.online", "user"
	}
	return "user.offline", "user"
}

// Turn says that a user has its first connection or a group its first member, or that
// the last one is gone.
func (f *Feed) Turn(group bool, who []byte, there bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.on || f.gone {
		return
	}
	n := name{group, string(who)}
	now := time.Now()
	if !there {
		f.away.since[n] = now
		f.away.order = append(f.away.order, left{n, now})
		if len(f.away.order) == 1 {
			rouse(f.left)
		} else if len(f.away.order) > awayMax {
			f.leave()
		}
		return
	}
	if _, back := f.away.since[n]; back {
		delete(f.away.since, n)
		return
	}
	f.notePresence(n, true, now)
}

// leave tells that the first of those who left has not come back, if so.
func (f *Feed) leave() {
	l := f.away.order[0]
	if f.away.order = f.away.order[1:]; len(f.away.order) == 0 {
		f.away.order = nil
	}
	if f.away.since[l.name] != l.at {
		return
	}
	delete(f.away.since, l.name)
	f.notePresence(l.name, false, l.at)
}

func (f *Feed) notePresence(n name, there bool, at time.Time) {
	kind, key := n.words(there)
	f.note(n.text, kind, at, field(nil, key, n.text))
	if f.Fleet != nil && !n.group && !f.Fleet(n.text, there) {
		f.order = max(f.order+1, uint64(time.Now().UnixMicro()))
		f.noteInFleet(n.text, there, f.order)
	}
}

// InFleet reports that a user has come online in the whole fleet, or gone offline.
func (f *Feed) InFleet(user string, online bool, order uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noteInFleet(user, online, order)
}

func (f *Feed) noteInFleet(user string, online bool, order uint64) {
	kind, key := name{text: user}.words(online)
	f.note(user, "fleet."+kind, time.Now(), strconv.AppendUint(append(field(nil, key, user), `,"order":`...), order, 10))
}

// Leaving returns the users without a connection who are not reported as offline yet.
func (f *Feed) Leaving() (users []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for n := range f.away.since {
		if !n.group {
			users = append(users, n.text)
		}
	}
	return users
}

// watch tells of those who stay away, until the feed ends.
func (f *Feed) watch() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-f.ctx.Done():
			return
		case <-f.left:
		case <-timer.C:
		}
		f.mu.Lock()
		serving := f.queue.State() == webhook.Serving
		for serving && len(f.away.order) > 0 && time.Since(f.away.order[0].at) >= leaveAfter {
			f.leave()
		}
		if serving && len(f.away.order) > 0 {
			timer.Reset(time.Until(f.away.order[0].at.Add(leaveAfter)))
		}
		f.mu.Unlock()
	}
}
