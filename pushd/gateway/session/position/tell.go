package position

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

// Most positions travel with a message. This file tells a client the others.

// bufferPosition returns the position of the last queued message, without the parts for the store.
func (t *Tracker) bufferPosition(slot uint32, c *conn.Conn) string {
	p := wire.Pos{Epoch: wire.EpochWithSum(t.node.Epoch, t.out.SumNow(slot, c)), N: t.states[slot].number(), Proof: t.out.Proof(slot)}
	return string(p.Append(nil))
}

// tellPosition returns the whole position for a control frame. The connection's queue must have no message with a position.
func (t *Tracker) tellPosition(slot uint32, c *conn.Conn) string {
	delete(t.owed, slot)
	t.out.TellSum(slot)
	if !t.stored.SetNumber(slot, c, t.states[slot].number()) {
		return t.bufferPosition(slot, c)
	}
	return t.stored.Position(slot, c)
}

// tell sends a position that no message has carried. The output must be empty. It reports whether there is more to write.
func (t *Tracker) tell(slot uint32, c *conn.Conn) (more bool) {
	if !c.Is(conn.FlagResume) || t.out.HasOutput(slot, c) || t.resuming(slot) {
		return false
	}
	t.updateTurn(slot, c)
	if len(t.owed) > 0 && t.owed[slot] || t.stored.OwesTags(slot) || t.logs.hasSum(slot, c) && t.out.OwesSum(slot) {
		t.out.Event(slot, c, protocol.Ping{Pos: t.stored.WithTags(slot, t.tellPosition(slot, c))})
	}
	return t.out.HasControl(slot)
}
