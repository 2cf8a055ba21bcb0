package position

import "github.com/pushfleet/pushfleet/pushd/gateway/session/conn"

// resend is the progress of sending a connection its last values after a gap.
type resend struct {
	groups  []string // still to be sent
	dropped bool     // the previous value was dropped; its gap must not start another round
}

// resendLast queues the next last value for a connection that has had a gap and whose output is empty. Sending one
// at a time cannot overflow the queue again. It reports whether there is more to write.
func (t *Tracker) resendLast(slot uint32, c *conn.Conn) (more bool) {
	if !c.Is(conn.FlagMissed) && len(t.resends) == 0 {
		return false
	}
	r := t.resends[slot]
	delete(t.resends, slot)
	if r.dropped || !c.Is(conn.FlagResume|conn.FlagGuest) {
		c.Clear(conn.FlagMissed)
	}
	for c.Receiving() && (len(r.groups) > 0 || c.Is(conn.FlagMissed)) {
		if len(r.groups) == 0 {
			c.Clear(conn.FlagMissed)
			r.groups = t.stored.GroupNames(c)
			continue
		}
		group := r.groups[0]
		r.groups = r.groups[1:]
		if _, ok := t.node.Router.Retained.Get(group); !ok && t.node.Router.Answers.Open() == 0 || !t.isMember(c, group) {
			continue
		}
		t.conns.UpdateClock()
		t.logs.afterGap(slot, group)
		if c.Receiving() && t.out.HasOutput(slot, c) {
			t.resends[slot] = resend{groups: r.groups, dropped: c.Queue.Count == 0}
			t.conns.MarkDirty(slot)
			return true
		}
	}
	return false
}

func (t *Tracker) isMember(c *conn.Conn, group string) bool {
	index, _ := t.node.Router.GroupLookup([]byte(group))
	return t.groups.Origin(index, c.Groups) != 0
}
