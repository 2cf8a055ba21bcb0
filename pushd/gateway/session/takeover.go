package session

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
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
	adopted int             // sockets that were received
	Conns   int             // whom it has taken over
	Lost    int             // of them, who cannot stay: this build does not know all of their state
}

// TakeOver reads what HandOver has told. Nothing is said to anybody yet. Call it on
// the loop, which listens later and has no connections.
func (t *Table) TakeOver(link *handover.Link, in *slab.Incoming) (*Inherited, error) {
	t.NowMS = reactor.MS(t.Clock.Now())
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
			if err = t.takeOverAgain(&c, link, in); unknown || err == nil && !(t.out.SameFrame(&c) && t.secure(&c) && t.hasApp(&c)) {
				h.lost[c.Slot] = true
			} else {
				delete(h.lost, c.Slot)
			}
			if err == nil && c.Socket {
				if h.adopted++; h.adopted%skimEvery == 0 {
					err = t.skim()
				}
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

// skimEvery is the number of sockets between two calls of skim. It is less than the events of one poll.
const skimEvery = 128

// skim discards the events that only say that a socket is writable. Serve asks again where that matters.
func (t *Table) skim() error {
	unread, err := t.Loop.Skim()
	for _, data := range unread {
		if c := &t.Conns[uint32(data)]; c.State != conn.StateFree && c.Gen == uint16(data>>32) {
			err = errors.Join(err, t.Loop.Rewatch(int(c.FD), data))
		}
	}
	return err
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
	f := handover.Read(record)
	for f.Next() {
		switch f.Num {
		case 1:
			if err := stats.ReadCounts(f.Raw, t.Totals.Each); err != nil {
				return err
			}
		case 2:
			list = f.List(list[:0])
			if len(list) >= len(t.Conns) { // slot 0 is none
				return fmt.Errorf("cannot restore %d connections on a loop: the old process had a higher open-file limit; raise the limit and upgrade again", len(list))
			}
			for i, gen := range list {
				t.Conns[i+1].Gen = uint16(gen)
			}
			h.high = uint32(len(list)) + 1
		case 3:
			h.drops = f.Uint
		case 4:
			t.Loop.AcceptErrors = f.Uint
		default:
			f.Skip()
		}
	}
	t.Meter.TakeOver(record)
	return f.Err
}

func (t *Table) takeOver(d *handover.Conn, fd int, in *slab.Incoming) error {
	slot := d.Slot
	if slot == 0 || int(slot) >= len(t.Conns) || d.State == uint8(conn.StateFree) || d.State > uint8(conn.StateClosing) || d.Proto >= uint8(push.ProtoCount) {
		return fmt.Errorf("the handover has an invalid record for connection %d of loop %d", slot, t.Loop.Index)
	}
	c := &t.Conns[slot]
	users, groups := c.Users, c.Groups // none unless they are Known
	*c = conn.Conn{FD: int32(fd), Users: users, Groups: groups, Gen: d.Gen, Proto: push.Proto(d.Proto), Beats: d.Beats, Opened: d.Opened, Expires: d.Expires, ReadAt: d.ReadAt,
		ReadLeft: d.ReadLeft, Answer: d.Answer, Delivered: d.Delivered, Received: d.Received, BytesOut: d.BytesOut, Pos: d.Pos, Asked: d.Asked}
	for _, f := range told {
		if d.Flags&f.there != 0 {
			c.Set(f.here)
		}
	}
	c.Why, _ = push.ParseCloseReason(cmp.Or(d.Why, push.CloseNone.String()))
	ip, _ := netip.AddrFromSlice(d.Peer)
	t.SetPeer(slot, c, netip.AddrPortFrom(ip, d.Port))
	t.LastSeen[slot] = d.LastSeen
	t.SetPace(slot, conn.Pace(d.Pace))
	t.Cols.SetDrops(slot, d.Drops)
	t.Cols.SetRTT(slot, d.RTT)
	t.Totals.Open[c.Proto]++
	t.Shared.Open.Add(1)
	var ok [3]bool
	c.In, ok[0] = t.Copied(d.In)
	c.Msg, ok[1] = t.Copied(d.Message)
	c.Ctl, ok[2] = t.Copied(d.Control)
	if ok != [3]bool{true, true, true} {
		return errors.New("not enough memory to restore partially received client data")
	}
	c.InLen, c.MsgLen, c.CtlLen = uint16(len(d.In)), uint32(len(d.Message)), uint16(len(d.Control))
	if len(d.Decoder) == 5 {
		c.WS.Resume([5]uint64(d.Decoder))
	}
	t.SetState(slot, conn.State(d.State))
	if !d.Known {
		if err := t.members.TakeOver(slot, c, d); err != nil {
			return err
		}
	}
	t.SetProfile(slot, d.Profile)
	if c.Queue.Dialect = d.Dialect; d.Dialect {
		t.EnterApp(c, d.App+":")
	} else if t.Apps.Any() && c.Users != 0 {
		users := t.Router.Users(t.Handle(slot), c.Users)
		t.EnterApp(c, users[len(users)-1])
	}
	if err := t.Queues.TakeOver(&c.Queue, slot, d, in, t.NowMS64()); err != nil {
		return err
	}
	t.out.Reset(slot)
	t.mail.TakeOver(slot, c, d.Mail)
	return nil
}

// hasApp is false for a dialect's connection whose application this node lacks.
func (t *Table) hasApp(d *handover.Conn) bool { return !d.Dialect || t.Conns[d.Slot].Queue.App != 0 }

// secure goes on with the TLS of a connection; false if this node cannot.
func (t *Table) secure(d *handover.Conn) bool {
	return len(d.TLS) == 0 || t.TLSConns.TakeOver(d.Slot, int(t.Conns[d.Slot].FD), d.TLS) == nil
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
	if kind > 0 && slot > 0 && slot < uint64(len(t.Conns)) {
		if uint8(kind-1) == conn.DueReplay {
			t.out.InheritReplay(uint32(slot))
		}
		t.Due(uint32(slot), uint8(kind-1), time.Duration(after)*time.Millisecond)
	}
	return f.Err
}

// inherit counts what has come.
func (t *Table) inherit(h *Inherited) {
	t.Slots.Resume(h.high, func(slot uint32) bool { return t.Cols.Ident[slot]&0xff != uint32(conn.StateFree) })
	t.Cols.Used.Store(h.high)
	t.Meter.ContinueRates()
	h.Conns, h.Lost = t.Live(), len(h.lost)
}

// Serve begins to serve whom the table has inherited, and to take new clients. From
// here on they are this process's. Call it on the loop.
func (t *Table) Serve(h *Inherited) error {
	var waiting []conn.Entry
	for slot := uint32(1); slot < t.Slots.High(); slot++ {
		c := &t.Conns[slot]
		if c.State == conn.StateFree {
			continue
		}
		if c.Unfinished() {
			waiting = append(waiting, conn.Entry{Slot: slot, Gen: c.Gen})
		}
		if c.Queue.Count > 0 || c.Queue.Seq != c.Queue.Sent || c.CtlLen > 0 || c.State == conn.StateClosing || c.Is(conn.FlagAnswer) || t.TLSConns.Waiting(slot) {
			t.MarkDirty(slot)
		}
		t.mail.GoOn(slot, c)
		if c.Is(conn.FlagBlocked) { // skim may have discarded its event
			if err := t.Loop.Rewatch(int(c.FD), uint64(c.Gen)<<32|uint64(slot)); err != nil {
				t.out.End(slot, output.Abort, push.CloseError, err.Error())
			}
		}
	}
	slices.SortStableFunc(waiting, func(a, b conn.Entry) int { return int(int32(t.Conns[a.Slot].Opened - t.Conns[b.Slot].Opened)) })
	for _, e := range waiting {
		t.handshakes.Inherit(e)
	}
	for slot := range h.lost {
		t.TLSConns.Free(slot) // its keys are used by the predecessor
		t.out.End(slot, output.Abort, push.CloseDrain, "this build cannot restore all of the connection's state")
		if c := &t.Conns[slot]; c.State != conn.StateFree {
			t.release(slot, c) // before SharedUntil is set, because the predecessor still writes to it
		}
	}
	t.SharedUntil = t.Clock.Now() + int64(2*handover.ReleaseMax)
	return t.Loop.Listen(h.sockets, h.drops)
}
