package heartbeat

import (
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// state is the heartbeat of one connection. It has 12 bytes.
//
//handover:state
type state struct {
	lastSeen   uint32 `handover:"10"`        // ms clock of the last activity
	pingedAt   uint32 `handover:"via Asked"` // ms clock of the oldest ping without a pong, or 0
	pongDelay  uint16 `handover:"15"`        // of the last pong, in pongDelayUnit
	unanswered uint8  `handover:"16"`        // pings since the last input
	pace       pace   `handover:"46"`
}

// pongDelayUnit is in ms.
const pongDelayUnit = 100

// Seen records activity other than input: a socket was accepted, or a full socket has taken bytes.
func (h *Heartbeat) Seen(slot uint32) { h.states[slot].lastSeen = h.conns.NowMS }

// Received records input from a client.
func (h *Heartbeat) Received(slot uint32) {
	h.Seen(slot)
	h.states[slot].unanswered = 0
	h.conns.Alive(slot, h.conns.Conn(slot))
}

// IdleMS returns the time since the last activity of a connection.
func (h *Heartbeat) IdleMS(slot uint32) uint32 { return h.conns.NowMS - h.states[slot].lastSeen }

// TimeLeft estimates how long a client that has been silent for some time may stay so before its connection is closed.
func (h *Heartbeat) TimeLeft(slot uint32, c *conn.Conn, silent time.Duration) time.Duration {
	if c.Protocol().Duplex {
		silent = time.Duration(h.IdleMS(slot))*time.Millisecond - h.longer(c.Proto(), h.states[slot].pace.step())
	}
	return max(time.Second, h.node.Knobs.Timeout[c.Proto()].Get()-silent)
}

// LateBy estimates how many ms ago the data that a client is reading now was written.
func (h *Heartbeat) LateBy(slot uint32) uint32 {
	s := &h.states[slot]
	late := uint32(s.pongDelay) * pongDelayUnit
	if s.pingedAt != 0 {
		late = max(late, h.conns.NowMS-s.pingedAt)
	}
	return late
}

// HandOver describes the heartbeat of a connection for the successor of an upgrade.
func (h *Heartbeat) HandOver(slot uint32, c *conn.Conn, d *handover.Conn) {
	s := &h.states[slot]
	s.saveFields(d)
	if !c.Unfinished() { // otherwise the field belongs to the handshake
		d.Asked = s.pingedAt
	}
}

// TakeOver restores the state that HandOver has described.
func (h *Heartbeat) TakeOver(c *conn.Conn, d *handover.Conn) {
	s := &h.states[d.Slot]
	*s = state{}
	s.restoreFields(d)
	if !c.Unfinished() {
		s.pingedAt = d.Asked
	}
}
