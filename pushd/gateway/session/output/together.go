package output

import (
	"slices"

	"github.com/pushfleet/pushfleet/internal/system/rawsys"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
)

const (
	// togetherMax is the number of connections that writeTogether takes.
	togetherMax = rawsys.RingSize
	// togetherMin is the number of connections below which single writes are cheaper.
	togetherMin = 8
	// togetherBytes limits the output of one connection in writeTogether. For more, the copy costs what the shared
	// system call saves.
	togetherBytes = 2 << 10
)

// together holds copies of the gathered writes of several connections.
type together struct {
	writes    []pendingWrite
	sends     []rawsys.Send
	bytes     []byte
	frames    []int
	positions []wire.Pos
}

// pendingWrite says where one connection's part of each list in together ends.
type pendingWrite struct {
	slot                     uint32
	ctl                      int
	bytes, frames, positions int
}

// writeTogether writes the output of several connections with one system call. It skips the connections that need
// more than a small plain write, and does nothing without io_uring. So Flush must follow for every connection.
func (o *Writer) writeTogether(slots []uint32) {
	if len(slots) < togetherMin || !o.loop.CanSendTogether() {
		return
	}
	t := &o.together
	t.writes, t.sends, t.bytes, t.frames, t.positions = t.writes[:0], t.sends[:0], t.bytes[:0], t.frames[:0], t.positions[:0]
	for i, slot := range slots {
		c := o.conns.Conn(slot)
		if !o.plain(slot, c) || slices.Contains(slots[:i], slot) { // a reused slot can be listed twice
			continue
		}
		if ctl := o.gather(slot, c); o.next.total > 0 {
			t.bytes, t.frames, t.positions = o.next.appendTo(t.bytes), append(t.frames, o.next.frames...), append(t.positions, o.next.positions...)
			t.writes = append(t.writes, pendingWrite{slot, ctl, len(t.bytes), len(t.frames), len(t.positions)})
		}
	}
	if len(t.writes) == 0 {
		return
	}
	var before pendingWrite
	for _, w := range t.writes {
		t.sends = append(t.sends, rawsys.Send{FD: o.conns.Conn(w.slot).FD(), Data: t.bytes[before.bytes:w.bytes]})
		before = w
	}
	o.conns.Totals.Writes += uint64(len(t.sends))
	o.loop.SendTogether(t.sends)
	before = pendingWrite{}
	for i, w := range t.writes {
		c, s := o.conns.Conn(w.slot), &t.sends[i]
		r := writeResult{ctl: w.ctl, frames: t.frames[before.frames:w.frames], positions: t.positions[before.positions:w.positions]}
		r.n, r.full, r.err = short(s.N, len(s.Data), s.Err)
		out, bytes := o.settle(w.slot, c, &r)
		o.account(w.slot, c, out, bytes)
		before = w
	}
}

// plain reports whether a connection has a little output, and Flush would do nothing but write and count it.
func (o *Writer) plain(slot uint32, c *conn.Conn) bool {
	return c.State() == conn.StateOpen && !c.Is(conn.FlagBlocked|conn.FlagDead|conn.FlagsTee) && c.Queue.HeadOff == 0 &&
		c.Queue.Bytes+uint32(o.states[slot].controlLen) <= togetherBytes && !o.conns.TLSConns.Has(slot) && !c.Protocol().Polled &&
		!o.IsPaused(slot, c)
}
