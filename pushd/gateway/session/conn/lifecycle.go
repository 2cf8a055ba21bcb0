package conn

import (
	"bytes"
	"net/netip"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Open gives an accepted socket a slot, or returns false if none is free. The caller has counted the socket in
// Counts.Open.
func (r *Records) Open(fd int, peer netip.AddrPort, state State) (slot uint32, ok bool) {
	slot, ok = r.slots.Take()
	if !ok {
		return 0, false
	}
	r.Cols.Used.Store(r.slots.High())
	c := &r.conns[slot]
	*c = Conn{fd: int32(fd), gen: c.nextGen(), opened: r.NowMS}
	r.SetPeer(slot, c, peer)
	r.Totals.Open[push.ProtoNone]++
	r.SetState(slot, state)
	return slot, true
}

// nextGen skips 0 when the generation wraps.
func (c *Conn) nextGen() uint16 { return max(1, c.gen+1) }

// EventData returns the value that identifies a connection in the loop's events.
func (r *Records) EventData(slot uint32) uint64 { return uint64(r.conns[slot].gen)<<32 | uint64(slot) }

// Rewatch makes the loop report the readiness of a socket again.
func (r *Records) Rewatch(slot uint32) error {
	return r.Loop.Rewatch(r.conns[slot].FD(), r.EventData(slot))
}

// SetState changes the state in the record and in the statistics columns.
func (r *Records) SetState(slot uint32, s State) {
	c := &r.conns[slot]
	c.state = s
	if !c.Is(FlagListenerCheck) {
		r.Cols.SetIdent(slot, stats.Ident(c.gen, c.proto, uint8(s)))
	}
}

// SetProto changes the transport, and the counts of open connections.
func (r *Records) SetProto(c *Conn, p push.Proto) {
	r.Totals.Open[c.proto]--
	r.Totals.Open[p]++
	c.proto = p
}

// SetBackEnd records whether the current request of a connection is for the API.
func (r *Records) SetBackEnd(c *Conn, is bool) {
	switch {
	case is == c.Is(FlagBackEnd):
	case is:
		c.Set(FlagBackEnd)
		r.counts.BackEnds.Add(1)
	default:
		c.Clear(FlagBackEnd)
		r.counts.BackEnds.Add(-1)
	}
}

// Reuse prepares the socket of an answered poll for the next request. The connection gets a new generation, because
// messages on their way to the old session are also in the replay buffer, and must not arrive twice.
func (r *Records) Reuse(slot uint32) error {
	c := &r.conns[slot]
	r.Discard(slot, c)
	r.endService(slot, c)
	r.SetProto(c, push.ProtoNone)
	c.Clear(FlagAnswer | FlagResume | FlagAllPositions | FlagFresh | FlagGuest | FlagTraced | FlagCheckUser | FlagNoTries | FlagMissed | flagExpires)
	r.leaveApp(c)
	r.Queues.Reset(&c.Queue, slot)
	r.Cols.SetUnacked(slot, stats.Unacked{})
	c.gen = c.nextGen()
	r.ResetAge(c) // behind a proxy, the next request can be another client's
	r.SetState(slot, StateHandshake)
	return r.Rewatch(slot)
}

// ResetAge makes a reused socket count as opened now.
func (r *Records) ResetAge(c *Conn) { atomic.StoreUint32(&c.opened, r.NowMS) }

// Release closes a socket and frees its slot. The queue must be empty, and the parts must have freed their state.
func (r *Records) Release(slot uint32) {
	c := &r.conns[slot]
	if !c.Is(FlagListenerCheck) {
		r.Totals.Closed[c.Why]++
	}
	if c.Is(FlagClosed) || c.Unfinished() && c.Why != push.CloseGone {
		r.TLSConns.Bye(slot)
	}
	r.detach(slot, c)
	r.hangUp(slot, c.FD())
	r.Loop.CloseFD(c.FD())
	r.Reset(slot)
	r.slots.Give(slot)
}

// detach frees the memory that a record refers to, and stops counting the connection.
func (r *Records) detach(slot uint32, c *Conn) {
	r.TLSConns.Free(slot) // first, because it counts an unfinished handshake by its peer
	r.SetBackEnd(c, false)
	r.SetProfile(slot, nil)
	r.SetClient(slot, Client{})
	r.freePeer(slot, c)
	r.endService(slot, c)
	r.leaveApp(c)
	if c.Is(FlagListenerCheck) {
		delete(r.checks, slot)
		return
	}
	r.Totals.Open[c.proto]--
	r.counts.Open.Add(-1)
}

// Reset clears a record and its elements in all columns. Only the generation stays.
func (r *Records) Reset(slot uint32) {
	r.conns[slot] = Conn{fd: -1, gen: r.conns[slot].gen}
	r.Cols.ClearSlot(slot)
	for _, c := range r.columns {
		if b := c.at(slot); bytes.Count(b, []byte{0}) < len(b) { // a column that no connection uses then takes no memory
			clear(b)
		}
	}
}
