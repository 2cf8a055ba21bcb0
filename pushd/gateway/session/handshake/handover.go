package handshake

import (
	"slices"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// HandOver describes a waiting login for the successor of an upgrade.
func (h *Handshakes) HandOver(slot uint32, c *conn.Conn, d *handover.Conn) {
	switch {
	case !c.Unfinished():
	case h.waiting[slot] != nil:
		d.Asked = h.waiting[slot].since
	case h.conns.Admission.Requests.Has(slot):
		d.Asked = max(1, c.Opened())
	}
}

// TakeOver restores a waiting login. Its identity is not handed over, so it continues from awaitingKeys.
func (h *Handshakes) TakeOver(c *conn.Conn, d *handover.Conn) {
	if c.Unfinished() && d.Asked != 0 {
		h.waiting[d.Slot] = &waitingLogin{state: awaitingKeys, since: d.Asked}
	}
	if c.Unfinished() {
		if r, n, err := wire.ParseRequest(d.In); n > 0 && err == nil && upgradesEarly(r) {
			h.upgraded[d.Slot] = true
		}
	}
}

// Inherit adds the unfinished handshakes of the predecessor. It sorts slots.
func (h *Handshakes) Inherit(slots []uint32) {
	slices.SortStableFunc(slots, func(a, b uint32) int {
		return int(int32(h.conns.Conn(a).Opened() - h.conns.Conn(b).Opened()))
	})
	for _, slot := range slots {
		h.oldest.Push(conn.Entry{Slot: slot, Gen: h.conns.Conn(slot).Gen()})
	}
}
