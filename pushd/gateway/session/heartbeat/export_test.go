package heartbeat

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

func (h *Heartbeat) Sweep() { h.sweep() }

func (h *Heartbeat) Sweeps() uint32 { return h.sweeps }

func (h *Heartbeat) SendPing(slot uint32, c *conn.Conn) { h.sendPing(slot, c) }

func (h *Heartbeat) Pinged(slot uint32) bool { return h.states[slot].unanswered > 0 }
