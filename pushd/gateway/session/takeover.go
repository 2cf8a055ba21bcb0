package session

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/meter/stats"
)

// Inherited is what a Table has taken over and not begun to serve.
type Inherited struct {
	sockets     map[netip.AddrPort]int
	drops       uint64
	generations []uint64        // of all slots that were ever used
	lost        map[uint32]bool // slots of those who cannot stay
	adopted     int             // sockets that were received
	Conns       int             // whom it has taken over
	Lost        int             // of them, who cannot stay: this build does not know all of their state
}

// TakeOver reads what HandOver has told. Nothing is said to anybody yet. Call it on
// the loop, which listens later and has no connections.
func (t *Table) TakeOver(link *handover.Link, in *slab.Incoming) (*Inherited, error) {
	h, err := t.readConnections(link, in)
	if err != nil {
		link.Fail(err)
	}
	return h, err
}

func (t *Table) readConnections(link *handover.Link, in *slab.Incoming) (*Inherited, error) {
	t.conns.NowMS = reactor.MS(t.node.Clock.Now())
	h := &Inherited{sockets: map[netip.AddrPort]int{}, lost: map[uint32]bool{}}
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
			err = t.takeOverAgain(&c, link, in)
			if unknown || err == nil && !(t.out.SameFrame(&c) && t.secure(&c) && t.hasApp(&c)) {
				h.lost[c.Slot] = true
			} else {
				delete(h.lost, c.Slot)
			}
			if err == nil && c.Socket {
				h.adopted++
				if h.adopted%skimEvery == 0 {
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
	unread, err := t.loop.Skim()
	for _, data := range unread {
		if c := t.conns.Conn(uint32(data)); c.State() != conn.StateFree && c.Gen() == uint16(data>>32) {
			err = errors.Join(err, t.loop.Rewatch(c.FD(), data))
		}
	}
	return err
}

// refuse has the predecessor say goodbye to those who cannot stay. It may be dead: then
// they only see their connection end.
func (h *Inherited) refuse(link *handover.Link) {
	for slot := range h.lost {
		_ = link.Put(handover.KindRefused, handover.Encode(&slotRecord{slot: slot}))
	}
	_ = link.Say(handover.KindEnd, nil)
}

func (h *Inherited) listener(link *handover.Link, record []byte) error {
	fd, err := link.Take()
	if err != nil {
		return err
	}
	var listener listenerRecord
	if err := listener.Decode(record); err != nil {
		return err
	}
	at, err := netip.ParseAddrPort(listener.addr)
	if err != nil {
		return err
	}
	h.sockets[at] = fd
	return nil
}

func (t *Table) takeOverLoop(h *Inherited, record []byte) error {
	var loop handover.Loop
	if err := loop.Decode(record); err != nil {
		return err
	}
	if err := stats.ReadCounts(loop.Totals, t.conns.Totals.Each); err != nil {
		return err
	}
	if len(loop.Generations) >= t.conns.Capacity() {
		return fmt.Errorf("cannot restore %d connections on a loop: the old process had a higher open-file limit; raise the limit and upgrade again", len(loop.Generations))
	}
	h.generations = loop.Generations
	h.drops = loop.ListenDrops
	t.loop.AcceptErrors = loop.AcceptErrors
	t.instruments.Meter.TakeOver(&loop)
	return nil
}

// takeOver lets each part restore its state of a connection.
func (t *Table) takeOver(d *handover.Conn, fd int, in *slab.Incoming) error {
	if err := t.conns.TakeOver(d, fd); err != nil {
		return err
	}
	if err := errors.Join(t.in.TakeOver(d), t.out.TakeOver(d)); err != nil {
		return err
	}
	c := t.conns.Conn(d.Slot)
	t.relay.TakeOver(c, d)
	t.heartbeat.TakeOver(c, d)
	t.handshakes.TakeOver(c, d)
	if !d.Known {
		if err := t.members.TakeOver(d.Slot, c, d); err != nil {
			return err
		}
	}
	if d.Dialect {
		t.conns.EnterApp(c, d.App+":")
	} else if t.node.Apps.Any() && c.Users != 0 {
		users := t.conns.Users(d.Slot)
		t.conns.EnterApp(c, users[len(users)-1])
	}
	if err := t.conns.Queues.TakeOver(&c.Queue, d.Slot, d, in, t.conns.NowMS64()); err != nil {
		return err
	}
	t.positions.TakeOver(c, d)
	t.conns.TakeOverService(d)
	return nil
}

// hasApp is false for a dialect's connection whose application this node lacks.
func (t *Table) hasApp(d *handover.Conn) bool {
	return !d.Dialect || t.conns.Conn(d.Slot).Queue.App != 0
}

// secure goes on with the TLS of a connection; false if this node cannot.
func (t *Table) secure(d *handover.Conn) bool {
	return len(d.TLS) == 0 || t.conns.TLSConns.TakeOver(d.Slot, t.conns.Conn(d.Slot).FD(), d.TLS) == nil
}

func (t *Table) takeOverDeadline(record []byte) error {
	var due dueRecord
	if err := due.Decode(record); err != nil {
		return err
	}
	if due.kind == 0 || due.slot == 0 || int(due.slot) >= t.conns.Capacity() {
		return nil
	}
	t.conns.Due(due.slot, uint8(due.kind-1), time.Duration(due.afterMS)*time.Millisecond)
	return nil
}

// inherit counts what has come.
func (t *Table) inherit(h *Inherited) {
	t.conns.FinishTakeOver(h.generations)
	t.instruments.Meter.ContinueRates()
	h.Conns, h.Lost = t.Live(), len(h.lost)
}

// Serve begins to serve whom the table has inherited, and to take new clients. From
// here on they are this process's. Call it on the loop.
func (t *Table) Serve(h *Inherited) error {
	var waiting []uint32
	for slot := uint32(1); slot < t.conns.High(); slot++ {
		c := t.conns.Conn(slot)
		if c.State() == conn.StateFree {
			continue
		}
		if c.Unfinished() {
			waiting = append(waiting, slot)
		}
		if t.out.HasOutput(slot, c) || c.State() == conn.StateClosing || c.Is(conn.FlagAnswer) || t.conns.TLSConns.Waiting(slot) {
			t.conns.MarkDirty(slot)
		}
		t.positions.Serve(slot, c)
		if c.Is(conn.FlagBlocked) { // skim may have discarded its event
			if err := t.conns.Rewatch(slot); err != nil {
				t.out.End(slot, output.Abort, push.CloseError, err.Error())
			}
		}
	}
	t.handshakes.Inherit(waiting)
	for slot := range h.lost {
		t.conns.TLSConns.Free(slot) // its keys are used by the predecessor
		t.out.End(slot, output.Abort, push.CloseDrain, "this build cannot restore all of the connection's state")
		if c := t.conns.Conn(slot); c.State() != conn.StateFree {
			t.release(slot, c) // before ShareSockets, because the predecessor still writes to it
		}
	}
	t.conns.ShareSockets(2 * handover.ReleaseMax)
	t.CloseUnauthorized()
	return t.loop.Listen(h.sockets, h.drops)
}

// takeOverAgain takes a connection over, or what is new of it.
func (t *Table) takeOverAgain(d *handover.Conn, link *handover.Link, in *slab.Incoming) (err error) {
	if int(d.Slot) >= t.conns.Capacity() {
		return fmt.Errorf("cannot restore connection %d: the old process had a higher open-file limit; raise the limit and upgrade again", d.Slot)
	}
	c := t.conns.Conn(d.Slot)
	fd, known := c.FD(), c.State() != conn.StateFree
	switch {
	case !known && (d.Known || !d.Socket):
		return fmt.Errorf("the handover refers to connection %d of loop %d, which was never transferred", d.Slot, t.loop.Index)
	case known && d.Known:
		t.strip(d.Slot)
	case known:
		t.forget(d.Slot)
	}
	if !d.Socket {
		return t.takeOver(d, fd, in)
	}
	if known {
		t.loop.Abandon(fd)
	}
	fd, err = link.Take()
	if err != nil {
		return err
	}
	if err := t.takeOver(d, fd, in); err != nil {
		return err
	}
	return t.loop.Adopt(fd, t.conns.EventData(d.Slot))
}

// takeOverEnd forgets a connection that has ended before it was ours.
func (t *Table) takeOverEnd(record []byte) error {
	var gone slotRecord
	if err := gone.Decode(record); err != nil {
		return err
	}
	if int(gone.slot) < t.conns.Capacity() && t.conns.Conn(gone.slot).State() != conn.StateFree {
		fd := t.conns.Conn(gone.slot).FD()
		t.forget(gone.slot)
		t.loop.Abandon(fd)
	}
	return nil
}

// forget drops the copy of a connection, apart from its socket.
func (t *Table) forget(slot uint32) {
	t.members.Leave(slot, t.conns.Conn(slot))
	t.strip(slot)
	t.conns.Reset(slot)
}

// strip drops the copy of a connection, apart from its socket, users, groups and rights.
func (t *Table) strip(slot uint32) {
	t.releaseBuffers(slot)
	t.conns.DropCopy(slot)
}
