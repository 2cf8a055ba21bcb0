package session

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/decay"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
)

// Inherited is what a Table has taken over and not begun to serve.
type Inherited struct {
	sockets map[netip.AddrPort]int
	drops   uint64
	high    uint32          // first slot that was never used
	lost    map[uint32]bool // slots of those who cannot stay
	Conns   int             // whom it has taken over
	Lost    int             // of them, who cannot stay: this build does not know all of their state
}

// TakeOver reads what HandOver has told. Nothing is said to anybody yet. Call it on
// the loop, which listens later and has no connections.
func (t *Table) TakeOver(link *handover.Link, in *slab.Incoming) (*Inherited, error) {
	t.nowMS = reactor.MS(t.Clock.Now())
	h := &Inherited{sockets: map[netip.AddrPort]int{}, lost: map[uint32]bool{}, high: 1} // slot 0 is none
	var c handover.Conn
	for {
		k, record, err := link.Next()
		if err != nil {
			return nil, err
		}
		switch k {
		case handover.KindEnd:
			h.refuse(link)
			t.inherit(h)
			return h, nil
		case handover.KindLoop:
			err = t.takeOverLoop(h, record)
		case handover.KindListener:
			err = h.listener(link, record)
		case handover.KindConn:
			err = c.Read(record)
			if err != nil && !errors.Is(err, handover.ErrUnknown) {
				return nil, err
			}
			unknown := err != nil
			if err = t.takeOverAgain(&c, link, in); unknown || err == nil && !(t.sameFrame(&c) && t.secure(&c)) {
				h.lost[c.Slot] = true
			} else {
				delete(h.lost, c.Slot)
			}
		case handover.KindStep:
			err = link.Say(handover.KindStep, nil)
		case handover.KindGone:
			err = t.takeOverEnd(record)
		case handover.KindDue:
			err = t.takeOverDeadline(record)
		}
		if err != nil {
			return nil, err
		}
	}
}

// refuse has the predecessor say goodbye to those who cannot stay. It may be dead: then
// they only see their connection end.
func (h *Inherited) refuse(link *handover.Link) {
	for slot := range h.lost {
		var e handover.Enc
		e.Uint(1, uint64(slot))
		_ = link.Put(handover.KindRefused, e)
	}
	_ = link.Say(handover.KindEnd, nil)
}

func (h *Inherited) listener(link *handover.Link, record []byte) error {
	fd, err := link.Take()
	if err != nil {
		return err
	}
	f := handover.Read(record)
	for f.Next() {
		if f.Num == 1 {
			at, err := netip.ParseAddrPort(f.Text())
			if err != nil {
				return err
			}
			h.sockets[at] = fd
		}
	}
	return f.Err
}

func (t *Table) takeOverLoop(h *Inherited, record []byte) error {
	var list []uint64
	rates := t.rates.all()
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			if err := stats.ReadCounts(f.Raw, t.totals.Each); err != nil {
				return err
			}
		case 2:
			list = f.List(list[:0])
			if len(list) >= len(t.conns) { // slot 0 is none
				return fmt.Errorf("cannot restore %d connections on a loop: the old process had a higher open-file limit; raise the limit and upgrade again", len(list))
			}
			for i, gen := range list {
				t.conns[i+1].gen = uint16(gen)
			}
			h.high = uint32(len(list)) + 1
		case 3:
			h.drops = f.Uint
		case 4:
			t.Loop.AcceptErrors = f.Uint
		case 5:
			t.latency.Load(f.List(nil))
		case 6:
			t.marks[0].Load(f.List(nil))
		case 7:
			t.marks[1].Load(f.List(nil))
		case 8:
			t.marked = uint32(f.Uint)
		case 9:
			t.turns.Load(f.List(nil))
		case 10:
			if list = f.List(list[:0]); len(list) == 4 && len(rates) > 0 {
				*rates[0] = decay.Rate{S: [3]float64{math.Float64frombits(list[0]), math.Float64frombits(list[1]), math.Float64frombits(list[2])}, At: uint32(list[3])}
				rates = rates[1:]
			}
		default:
			f.Skip()
		}
	}
	return f.Err
}

func (t *Table) takeOver(d *handover.Conn, fd int, in *slab.Incoming) error {
	slot := d.Slot
	if slot == 0 || int(slot) >= len(t.conns) || d.State == uint8(StateFree) || d.State > uint8(StateClosing) || d.Proto >= uint8(push.ProtoCount) {
		return fmt.Errorf("connection %d of loop %d is not described as one", slot, t.Loop.Index)
	}
	c := &t.conns[slot]
	users, groups := c.users, c.groups // none unless they are Known
	*c = Conn{fd: int32(fd), users: users, groups: groups, gen: d.Gen, proto: push.Proto(d.Proto), beats: d.Beats, opened: d.Opened, expires: d.Expires, readAt: d.ReadAt,
		readLeft: d.ReadLeft, answer: d.Answer, delivered: d.Delivered, received: d.Received, bytesOut: d.BytesOut, pos: d.Pos, asked: d.Asked}
	for _, f := range told {
		if d.Flags&f.there != 0 {
			c.set(f.here)
		}
	}
	c.why, _ = push.ParseCloseReason(cmp.Or(d.Why, push.CloseNone.String()))
	ip, _ := netip.AddrFromSlice(d.Peer)
	t.setPeer(slot, c, netip.AddrPortFrom(ip, d.Port))
	t.lastSeen[slot] = d.LastSeen
	t.setPace(slot, pace(d.Pace))
	t.Cols.SetDrops(slot, d.Drops)
	t.Cols.SetRTT(slot, d.RTT)
	t.totals.Open[c.proto]++
	t.Shared.Open.Add(1)
	var ok [3]bool
	c.in, ok[0] = t.copied(d.In)
	c.msg, ok[1] = t.copied(d.Message)
	c.ctl, ok[2] = t.copied(d.Control)
	if ok != [3]bool{true, true, true} {
		return errors.New("no memory for what clients have sent in part")
	}
	c.inLen, c.msgLen, c.ctlLen = uint16(len(d.In)), uint32(len(d.Message)), uint16(len(d.Control))
	if len(d.Decoder) == 5 {
		c.ws.Resume([5]uint64(d.Decoder))
	}
	t.setState(slot, State(d.State))
	if !d.Known {
		if err := t.takeOverMember(slot, c, d); err != nil {
			return err
		}
	}
	if len(t.Apps) > 0 && c.users != 0 {
		users := t.Router.Users(t.handle(slot), c.users)
		t.enterApp(c, users[len(users)-1])
	}
	if err := t.queues.TakeOver(&c.queue, slot, d, in, t.nowMS64()); err != nil {
		return err
	}
	t.mail.takeOver(slot, c, d.Mail)
	return nil
}

// sameFrame tells that a frame which is partly written goes on as it began.
func (t *Table) sameFrame(d *handover.Conn) bool {
	c := &t.conns[d.Slot]
	n := t.partly(c)
	if n != nil && t.mail.first != nil && d.HeadLen != t.frameLen(d.Slot, c, n) { // older builds write no owner
		f := t.frameOf(d.Slot, c, n)
		f.Owner = 0
		t.mail.begun[d.Slot] = f.Position()
	}
	return d.HeadOff == 0 || n != nil && d.HeadLen == t.frameLen(d.Slot, c, n)
}

// partly is the message whose frame is partly written, behind those that TLS has
// sealed; nil if there is none.
func (r *records) partly(c *Conn) *queue.Node {
	if c.queue.HeadOff == 0 {
		return nil
	}
	n := r.queues.Head(&c.queue)
	for range c.queue.Sealed {
		if n != nil {
			n = r.queues.After(n)
		}
	}
	return n
}

// secure goes on with the TLS of a connection; false if this node cannot.
func (t *Table) secure(d *handover.Conn) bool {
	return len(d.TLS) == 0 || t.tls.TakeOver(d.Slot, int(t.conns[d.Slot].fd), d.TLS) == nil
}

// copied puts bytes into a buffer of the loop; none are no buffer.
func (r *records) copied(b []byte) (slab.Ref, bool) {
	if len(b) == 0 {
		return 0, true
	}
	ref, ok := r.buffers.Alloc(len(b))
	if ok {
		copy(r.buffers.Bytes(ref, len(b)), b)
	}
	return ref, ok
}

func (t *Table) takeOverMember(slot uint32, c *Conn, d *handover.Conn) (err error) {
	for _, u := range d.Users {
		if c.users, err = t.Router.Resume(u, t.handle(slot), c.users); err != nil {
			return err
		}
	}
	for i, g := range d.Groups {
		idx, err := t.Router.GroupJoin(g, t.Loop.Index)
		if err != nil {
			return fmt.Errorf("group %q: %w", g, err)
		}
		if c.groups, _, err = t.members.groups.Add(idx, slot, c.groups); err != nil {
			return fmt.Errorf("group %q: %w", g, err)
		}
		if i < len(d.Origins) {
			t.members.groups.SetOrigin(idx, c.groups, router.Origin(d.Origins[i]))
		}
	}
	t.members.attend(t.Router.Presence.Enter, c, nil, d.Users)
	t.members.takeOverRights(slot, c, d)
	return nil
}

func (t *Table) takeOverDeadline(record []byte) error {
	var slot, kind, after uint64
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			slot = f.Uint
		case 2:
			kind = f.Uint
		case 3:
			after = f.Uint
		default:
			f.Skip()
		}
	}
	if kind > 0 && slot > 0 && slot < uint64(len(t.conns)) {
		if uint8(kind-1) == dueReplay {
			t.out.replaying[uint32(slot)] = true
		}
		t.due(uint32(slot), uint8(kind-1), time.Duration(after)*time.Millisecond)
	}
	return f.Err
}

// inherit counts what has come.
func (t *Table) inherit(h *Inherited) {
	t.slots.Resume(h.high, func(slot uint32) bool { return t.Cols.Ident[slot]&0xff != uint32(StateFree) })
	t.Cols.Used.Store(h.high)
	t.counted = t.allTotals()
	h.Conns, h.Lost = t.Live(), len(h.lost)
}

// Serve begins to serve whom the table has inherited, and to take new clients. From
// here on they are this process's. Call it on the loop.
func (t *Table) Serve(h *Inherited) error {
	var waiting []entry
	for slot := uint32(1); slot < t.slots.High(); slot++ {
		c := &t.conns[slot]
		if c.state == StateFree {
			continue
		}
		if c.unfinished() {
			waiting = append(waiting, entry{slot: slot, gen: c.gen})
		}
		if c.queue.Count > 0 || c.queue.Seq != c.queue.Sent || c.ctlLen > 0 || c.state == StateClosing || c.is(flagAnswer) || t.tls.Waiting(slot) {
			t.markDirty(slot)
		}
		t.mail.goOn(slot, c)
	}
	slices.SortStableFunc(waiting, func(a, b entry) int { return int(int32(t.conns[a.slot].opened - t.conns[b.slot].opened)) })
	for _, e := range waiting {
		t.handshakes.oldest.push(e)
	}
	for slot := range h.lost {
		t.tls.Free(slot) // its keys are used by the predecessor
		t.out.end(slot, abort, push.CloseDrain, "this build does not know all of its state")
	}
	return t.Loop.Listen(h.sockets, h.drops)
}
