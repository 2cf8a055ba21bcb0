package position

import (
	"math"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Quiesce ends the waits that the successor of an upgrade cannot continue. It calls finishFanOuts before it checks
// which connections are behind a group's log.
func (t *Tracker) Quiesce(finishFanOuts func()) {
	t.endPauses(math.MaxInt64)
	finishFanOuts()
	t.logs.stop()
}

// HandOver describes the positions of a connection for the successor.
func (t *Tracker) HandOver(slot uint32, d *handover.Conn) {
	t.states[slot].saveFields(d)
	t.logs.handOverSum(slot, d)
	d.Mail = t.stored.HandOver(slot, d.Mail)
}

// TakeOver restores the positions of a connection whose users, groups and queue have been restored.
func (t *Tracker) TakeOver(c *conn.Conn, d *handover.Conn) {
	t.states[d.Slot] = Place{}
	t.states[d.Slot].restoreFields(d)
	t.logs.takeOverSum(c, d)
	t.stored.TakeOver(d.Slot, c, d.Mail)
}

// Serve continues to deliver stored messages to a connection, once this process owns it.
func (t *Tracker) Serve(slot uint32, c *conn.Conn) { t.stored.Serve(slot, c) }
