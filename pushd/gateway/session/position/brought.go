package position

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
)

// brought is the messages that a client has brought from another node. After a failure, their entry node can send them
// again. The router passes such a copy if another client of the user may need it, so this connection must skip it.
type brought struct {
	bySlot  map[uint32]broughtIDs
	sweepAt int64
}

type broughtIDs struct {
	ids   []uint64
	until int64
}

const broughtFor = int64(replay.ImportedMS * time.Millisecond)

func (b *brought) note(slot uint32, ids []uint64, now int64) {
	if len(ids) > 0 {
		b.bySlot[slot] = broughtIDs{ids, now + broughtFor}
	}
}

func (b *brought) expire(now int64) {
	if now >= b.sweepAt {
		b.sweepAt = now + broughtFor/4
		maps.DeleteFunc(b.bySlot, func(_ uint32, one broughtIDs) bool { return one.until <= now })
	}
}

// skipBrought reports whether the client already has the live message at a position. If so, it tells the client that
// position, so that the next resume does not replay the message either.
func (t *Tracker) skipBrought(slot uint32, c *conn.Conn, pos uint32) bool {
	b, ok := t.brought.bySlot[slot]
	if !ok || !slices.Contains(b.ids, t.node.Router.IDAt(t.conns.Handle(slot), c.Users, pos)) {
		return false
	}
	if !t.out.HasOutput(slot, c) {
		t.out.Event(slot, c, protocol.Ping{Pos: t.tellPosition(slot, c)})
		t.conns.MarkDirty(slot)
	}
	return true
}
