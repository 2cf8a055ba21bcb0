package router

import (
	"bytes"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/gateway/nametable"
)

// rollMax is the number of users that are looked at under one lock.
const rollMax = 1000

// Roll returns some of the users with a prefix who are connected or may still resume, and the cursor for the next call.
// The cursor 0 is the beginning, and the end. It names the users with an active log last, whether they are connected or
// not, because a client that polls comes and goes meanwhile.
func (r *Router) Roll(prefix string, cursor uint64) (users []string, next uint64) {
	for at, from := cursor>>32, uint32(cursor); at < shards; at, from = at+1, 0 {
		s := &r.shards[at]
		s.mu.Lock()
		high, before := s.userFree.High(), len(users)
		for u := from + 1; u <= min(high, from+rollMax); u++ {
			name := s.appendName(nil, &s.users[u])
			_, tag := r.lookup(name)
			if _, found := s.find(tag, name); found == u && bytes.HasPrefix(name, []byte(prefix)) { // else the record is free
				users = append(users, string(name))
			}
		}
		s.mu.Unlock()
		users = users[:before+len(slices.DeleteFunc(users[before:], r.keepsLogActive))]
		if from+rollMax < high || len(users) >= rollMax {
			return users, at<<32 | uint64(from+rollMax)
		}
	}
	return r.rollLogs(prefix, users, cursor)
}

func (r *Router) keepsLogActive(user string) bool {
	s := r.Logs.Users.Of([]byte(user)).Status()
	return s.Active && s.Used
}

// rollLogs continues Roll with the users who have an active log.
func (r *Router) rollLogs(prefix string, users []string, cursor uint64) (_ []string, next uint64) {
	from := nametable.Row(0)
	if cursor>>32 == shards {
		from = nametable.Row(cursor)
	}
	for row := from + 1; row <= r.Logs.Users.High(); row++ {
		if s := r.Logs.Users.At(row).Status(); s.Active && strings.HasPrefix(s.Name.Text, prefix) {
			users = append(users, s.Name.Text)
		}
		if len(users) >= rollMax {
			return users, shards<<32 | uint64(row)
		}
	}
	return users, 0
}
