package events

import "time"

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
	kind, key := n.words(true)
	f.note(kind, now, field(nil, key, n.text))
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
	kind, key := l.words(false)
	f.note(kind, l.at, field(nil, key, l.text))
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
		for !f.held && len(f.away.order) > 0 && time.Since(f.away.order[0].at) >= leaveAfter {
			f.leave()
		}
		if f.closing {
			f.mu.Unlock()
			return
		}
		if !f.held && len(f.away.order) > 0 {
			timer.Reset(time.Until(f.away.order[0].at.Add(leaveAfter)))
		}
		f.mu.Unlock()
	}
}
