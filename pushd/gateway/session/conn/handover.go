package conn

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// handedFlags are the flags that an upgrade keeps.
var handedFlags = [...]struct {
	here  Flag
	there handover.Flags
}{
	{FlagResume, handover.FlagResume},
	{FlagAllPositions, handover.FlagAllPositions},
	{FlagShut, handover.FlagShut},
	{FlagClosed, handover.FlagClosed},
	{FlagKeep, handover.FlagKeep},
	{FlagAnswer, handover.FlagAnswer},
	{flagExpires, handover.FlagExpires},
	{FlagTextPing, handover.FlagTextPing},
	{FlagOffersDeflate, handover.FlagOffersDeflate},
	{FlagCheckUser, handover.FlagCheckUser},
	{FlagBlocked, handover.FlagBlocked},
}

// HandOver describes a record for the successor of an upgrade, without its queue, users and groups.
func (r *Records) HandOver(slot uint32, d *handover.Conn) {
	c := &r.conns[slot]
	d.Slot = slot
	c.saveFields(d)
	d.Proto = uint8(c.proto)
	d.State = uint8(c.state)
	d.Drops = r.Cols.Drops[slot]
	d.RTT = r.Cols.RTT[slot]
	d.Guest = c.Is(FlagGuest)
	d.Deflate = c.Is(FlagDeflate)
	d.TLS = r.TLSConns.HandOver(slot)
	for _, f := range handedFlags {
		if c.Is(f.here) {
			d.Flags |= f.there
		}
	}
	if c.Is(FlagBackEnd) {
		d.Flags |= handover.FlagBackEnd
	}
	if c.Why != push.CloseNone {
		d.Why = c.Why.String()
	}
	for _, refusal := range r.unserved.Refusals(slot) {
		d.Refusals = append(d.Refusals, handover.Refusal(refusal))
	}
	client := r.Client(slot)
	d.Client, d.Network = client.Name, uint8(client.Network)
	if client.Reports {
		d.Flags |= handover.FlagReports
	}
	if client.Receipts {
		d.Flags |= handover.FlagReceipts
	}
	d.Peer = c.peer[:]
	if c.Is(flagPeer6) {
		d.Peer = r.PeerOf(c).Addr().AsSlice()
	}
	if c.Queue.Dialect {
		d.Dialect = true
		d.App = r.AppName(c)
		d.Profile = r.Profile(slot)
	}
}

// TakeOver restores a record that HandOver has described, apart from its application and its TLS state.
// The users and groups of an earlier copy stay.
func (r *Records) TakeOver(d *handover.Conn, fd int) error {
	slot := d.Slot
	state := State(d.State)
	if slot == 0 || int(slot) >= len(r.conns) || state == StateFree || state > StateClosing || d.Proto >= uint8(push.ProtoCount) {
		return fmt.Errorf("the handover has an invalid record for connection %d of loop %d", slot, r.Loop.Index)
	}
	c := &r.conns[slot]
	*c = Conn{fd: int32(fd), Users: c.Users, Groups: c.Groups, proto: push.Proto(d.Proto)}
	c.restoreFields(d)
	for _, f := range handedFlags {
		if d.Flags&f.there != 0 {
			c.Set(f.here)
		}
	}
	r.SetBackEnd(c, d.Flags&handover.FlagBackEnd != 0)
	if d.Guest {
		c.Set(FlagGuest)
	}
	if d.Deflate {
		c.Set(FlagDeflate)
	}
	c.Why, _ = push.ParseCloseReason(cmp.Or(d.Why, push.CloseNone.String()))
	c.Queue.Dialect = d.Dialect
	ip, _ := netip.AddrFromSlice(d.Peer)
	r.SetPeer(slot, c, netip.AddrPortFrom(ip, c.port))
	r.SetProfile(slot, d.Profile)
	r.SetClient(slot, Client{Name: d.Client, Network: min(push.Network(d.Network), push.NetworkOther), Reports: d.Flags&handover.FlagReports != 0,
		Receipts: d.Flags&handover.FlagReceipts != 0})
	r.Cols.SetDrops(slot, d.Drops)
	r.Cols.SetRTT(slot, d.RTT)
	r.Totals.Open[c.proto]++
	r.counts.Open.Add(1)
	r.SetState(slot, state)
	return nil
}

// TakeOverService puts a restored connection, which has its users and its application, into the measure of service.
func (r *Records) TakeOverService(d *handover.Conn) {
	c := &r.conns[d.Slot]
	r.CountUser(d.Slot, c)
	for _, refusal := range d.Refusals {
		r.Refused(d.Slot, c, service.Refusal(refusal))
	}
}

// DropCopy frees the queue and the other resources of an outdated copy. TakeOver or Reset must follow.
func (r *Records) DropCopy(slot uint32) {
	c := &r.conns[slot]
	r.detach(slot, c)
	r.Queues.Forget(&c.Queue, slot)
}

// Generations returns the generations from slot 1 on. It includes free slots, so that no old handle can reach a
// new connection after an upgrade.
func (r *Records) Generations() []uint64 {
	gens := make([]uint64, 0, r.High())
	for slot := uint32(1); slot < r.High(); slot++ {
		gens = append(gens, uint64(r.conns[slot].gen))
	}
	return gens
}

// FinishTakeOver restores the result of Generations, and makes the unused slots available to Open. It must follow the
// last change, because an outdated copy of a connection needs its own generation to leave the router.
func (r *Records) FinishTakeOver(generations []uint64) {
	for i, gen := range generations {
		r.conns[i+1].gen = uint16(gen)
	}
	high := uint32(len(generations)) + 1 // slot 0 is none
	r.slots.Resume(high, func(slot uint32) bool { return r.Cols.Ident[slot]&0xff != uint32(StateFree) })
	r.Cols.Used.Store(high)
}
