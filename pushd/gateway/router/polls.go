package router

import (
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// A client with long polls has no connection between two requests, but it has neither gone offline nor left its
// groups. So each poll leaves a note before it leaves the router, and a reader looks at the connections first and at
// the notes second. The next poll does not remove the note, because the reader may already have passed its loop or node.

// ReturnTime is how long a client may need to return after a poll or a lost connection.
const ReturnTime = 10 * time.Second

// pollNotesMax is the number of users and memberships that a loop notes within ReturnTime.
const pollNotesMax = 500_000

// everybody is the group under which every poll is noted. No real group has an empty name.
const everybody = ""

// pollNotes has the end of each user's last poll on one loop, by group and user. Old notes are dropped a whole period
// at a time.
type pollNotes struct {
	mu                sync.Mutex
	current, previous map[string]map[string]uint32
	count             int    // in current
	sinceMS           uint32 // when current began
}

func (n *pollNotes) add(group, user string, nowMS uint32) {
	if _, known := n.current[group][user]; !known {
		if n.count == pollNotesMax {
			return
		}
		n.count++
	}
	if n.current == nil {
		n.current = map[string]map[string]uint32{}
	}
	if n.current[group] == nil {
		n.current[group] = map[string]uint32{}
	}
	n.current[group][user] = nowMS
}

// NotePollEnd keeps some users online and in their groups until their client can have polled again. Call it before
// the poll's connection leaves them.
func (r *Router) NotePollEnd(loop int, users, groups []string) {
	n := &r.polls[loop]
	n.mu.Lock()
	defer n.mu.Unlock()
	now := r.Logs.Clock()
	for _, user := range users {
		n.add(everybody, user, now)
		for _, group := range groups {
			n.add(group, user, now)
		}
	}
}

// visitPolls passes each table of a group's notes to visit, with a function that gives the age of a note.
func (r *Router) visitPolls(group string, visit func(ends map[string]uint32, age func(endMS uint32) time.Duration)) {
	var now uint32
	age := func(endMS uint32) time.Duration { return time.Duration(now-endMS) * time.Millisecond }
	for i := range r.polls {
		n := &r.polls[i]
		n.mu.Lock()
		now = r.Logs.Clock() // under the lock, so that no note is newer
		visit(n.current[group], age)
		visit(n.previous[group], age)
		n.mu.Unlock()
	}
}

// Present reports whether a user has a connection, or is between two long polls. Back ends see such a user as online,
// for as long as presence and the webhooks wait.
func (r *Router) Present(user string) bool {
	if r.Online([]byte(user)) {
		return true
	}
	polled := false
	r.visitPolls(everybody, func(ends map[string]uint32, age func(uint32) time.Duration) {
		end, noted := ends[user]
		polled = polled || noted && age(end) < leaveAfter
	})
	return polled && !r.latelyRevoked(user, everybody)
}

// Polling returns the members of a group whose poll has ended within ReturnTime. It may name a user twice.
func (r *Router) Polling(group string) (users []string) {
	r.visitPolls(group, func(ends map[string]uint32, age func(uint32) time.Duration) {
		for user, end := range ends {
			if age(end) < ReturnTime {
				users = append(users, user)
			}
		}
	})
	return slices.DeleteFunc(users, func(user string) bool { return r.latelyRevoked(user, group) })
}

// latelyRevoked reports whether a user has lost a right that a note stands for. That includes a loss shortly before
// the poll, because the news may have come later.
func (r *Router) latelyRevoked(user, group string) bool {
	record := r.Revocations
	return record.Any() && max(record.Interrupted(user, group), record.Known(revocation.Unfollow(user, group)).Stamp) >
		time.Now().Add(-2*ReturnTime).UnixMicro()
}

// expirePolls drops the notes of the polls that have ended long ago.
func (r *Router) expirePolls() {
	for i := range r.polls {
		n := &r.polls[i]
		n.mu.Lock()
		if now := r.Logs.Clock(); now-n.sinceMS >= uint32(ReturnTime.Milliseconds()) {
			n.current, n.previous, n.count, n.sinceMS = nil, n.current, 0, now
		}
		n.mu.Unlock()
	}
}
