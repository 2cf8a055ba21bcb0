package members

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// A client with long polls has no connection between two requests, but it has not left its groups. So each poll that
// ends leaves a note for conn.ReturnTime. The next poll does not remove the note, because it may come to a loop or node
// whose members have already been listed.

// pollNotesMax is the number of memberships that a loop notes within conn.ReturnTime.
const pollNotesMax = 250_000

const returnMS = uint32(conn.ReturnTime / time.Millisecond)

// pollNotes has the end of each member's last poll on the loop's clock, by group and user. Old notes are dropped a
// whole period at a time.
type pollNotes struct {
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

// users may name a user twice.
func (n *pollNotes) users(group string, nowMS uint32) (users []string) {
	for _, ends := range []map[string]uint32{n.current[group], n.previous[group]} {
		for user, endMS := range ends {
			if nowMS-endMS < returnMS {
				users = append(users, user)
			}
		}
	}
	return users
}

func (n *pollNotes) expire(nowMS uint32) {
	if nowMS-n.sinceMS >= returnMS {
		*n = pollNotes{previous: n.current, sinceMS: nowMS}
	}
}

// NotePollEnd keeps the user of a poll online and in its groups until the client can have polled again. Call it
// before Leave.
func (m *Set) NotePollEnd(slot uint32, c *conn.Conn) {
	log, _ := m.node.Router.UserLog(m.conns.Handle(slot), c.Users)
	log.NotePollEnd()
	if c.Groups == 0 {
		return
	}
	users := m.conns.Users(slot)
	for _, group := range m.GroupNames(c) {
		for _, user := range users {
			m.polls.add(group, user, m.conns.NowMS)
		}
	}
}

// Polling returns the members of a group whose poll has ended within conn.ReturnTime. It may name a user twice.
// It leaves out the users who have lately lost a right, even shortly before that poll: the news may have come later.
func (m *Set) Polling(group string) []string {
	record, lately := m.node.Router.Revocations, time.Now().Add(-2*conn.ReturnTime).UnixMicro()
	return slices.DeleteFunc(m.polls.users(group, m.conns.NowMS), func(user string) bool {
		return record.Any() && max(record.Interrupted(user, group), record.Known(revocation.Unfollow(user, group)).Stamp) > lately
	})
}

// Tick drops the notes of the polls that have ended long ago.
func (m *Set) Tick() { m.polls.expire(m.conns.NowMS) }
