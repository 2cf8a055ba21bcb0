package session

import "github.com/pushfleet/pushfleet/pushd/gateway/session/conn"

// SendAnswers gives the members of a group the text so far of its open answers.
func (t *Table) SendAnswers(group string) {
	t.conns.UpdateClock()
	for _, slot := range t.members.SlotsOf(group) {
		if t.conns.Conn(slot).State() == conn.StateOpen {
			t.rooms.SendAnswers(slot, group)
		}
	}
}
