// Package session serves the client connections of one loop. Its Table passes the loop's events to the parts in the
// packages below, and coordinates the steps that involve all parts: closing, draining and upgrading. Only the loop's
// goroutine may use a Table, unless a method says otherwise.
//
// # Writing a part
//
// All parts share a connection's flags, queue and close reason, the loop's resources (conn.Records) and the node's
// services (conn.Shared).
//
// A part keeps its own per-connection state in a column from conn.NewColumn, or in a map if few connections need the
// state. Columns are cleared when a connection closes. An upgrade notices the changes of columns and of state in
// Records.Watch by itself. After changing any other state, call Records.Touched.
//
// A field of that state survives an upgrade if its tag has a number, as in handover:"75", and "make gen-handover"
// generates the code (pushd/memory/handover/generate). A test fails if a field has no number, and is neither
// converted in the part's HandOver and TakeOver nor marked as rebuilt.
//
// A part's tests are in its own folder, and package sessiontest gives them a running table and clients.
package session

import (
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/delivery"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/heartbeat"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/input"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/position"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/relay"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Table holds the connections of one loop. It is the loop's reactor.Handler.
type Table struct {
	node *conn.Shared
	loop *reactor.Loop

	// Each part has private state, and imports only parts that are listed before it.
	conns       *conn.Records
	groups      *router.Members
	instruments instrument.Set
	out         *output.Writer
	heartbeat   *heartbeat.Heartbeat
	positions   *position.Tracker
	rooms       *rooms.Set
	delivery    *delivery.Delivery
	members     *members.Set
	relay       *relay.Requests
	handshakes  *handshake.Handshakes
	in          *input.Reader

	drain   *draining
	away    away
	recheck recheck
	precopy *precopy // set during an upgrade
}

// NewTable returns the table of a loop with the given capacity for connections.
func NewTable(node *conn.Shared, loop *reactor.Loop, capacity int) (*Table, error) {
	t := &Table{node: node, loop: loop, groups: router.NewMembers(node.RouterKnobs)}
	r, err := conn.New(node, loop, capacity, t.decrypted, t.tlsEnded)
	if err != nil {
		return nil, err
	}
	t.conns = r
	t.instruments = instrument.New(r, &node.Meters, t.groups)
	t.out = output.New(r, node.Access.Dialect, &node.Meters.CheckDelivered, t.groups, t.instruments)
	t.heartbeat = heartbeat.New(r, &node.Networks, t.out)
	t.positions, err = position.New(r, &node.Store, &node.Access, node.Fleet, t.out, t.groups, t.instruments.History)
	if err != nil {
		return nil, err
	}
	t.rooms = rooms.New(r, node.Store.Inbox, t.out)
	t.delivery = delivery.New(r, node.Receipts, t.out, t.groups, t.positions, t.rooms, t.instruments.History)
	t.positions.Logs().AfterGap(func(slot uint32, group string) { t.rooms.SendLast(slot, group, rooms.LastIfAny) })
	t.members = members.New(r, &node.Access, node.Doubt, t.groups, t.positions, t.rooms)
	t.relay = relay.New(r, node.Bridge, t.out, t.afterAPIRequest)
	t.handshakes = handshake.New(r, node, t.out, t.members, t.positions, t.heartbeat, t.relay, t.instruments, t.reparse)
	t.in = input.New(r, node, t.out, t.handshakes, t.members, t.rooms, t.positions, t.heartbeat, t.relay, t.instruments)
	t.positions.Attach(t.joinFollowed, t.delivery.FanningOut, t.members.Revoked)
	r.Queues.OnDrop = t.dropped
	r.Behind = t.heartbeat.Behind
	r.Ping = t.heartbeat.Ask
	return t, nil
}

// Parts gives the tests of a part access to the instance in a running table.
type Parts struct {
	Conns       *conn.Records
	Groups      *router.Members
	Instruments instrument.Set
	Out         *output.Writer
	Heartbeat   *heartbeat.Heartbeat
	Positions   *position.Tracker
	Rooms       *rooms.Set
	Delivery    *delivery.Delivery
	Members     *members.Set
	Handshakes  *handshake.Handshakes
	In          *input.Reader
}

// Parts is for package sessiontest.
func (t *Table) Parts() Parts {
	return Parts{t.conns, t.groups, t.instruments, t.out, t.heartbeat, t.positions, t.rooms, t.delivery, t.members, t.handshakes, t.in}
}

func (t *Table) reparse(slot uint32, c *conn.Conn) { t.in.Plaintext(slot, c, nil) }

func (t *Table) dropped(slot uint32, msg slab.Ref, why push.DropReason) {
	t.instruments.History.Dropped(t.conns.Handle(slot), msg, why)
	t.instruments.Meter.Dropped(slot, why)
	t.conns.Dropped(slot, t.conns.Conn(slot), why)
	t.rooms.Dropped(slot, msg)
}

// Attach connects the table to the rest of the node. verify is nil if the node has no keys. Call it before the loop runs.
func (t *Table) Attach(n rooms.Node, verify members.SubscriptionVerifier) {
	t.rooms.Attach(n)
	t.members.SetVerifier(verify)
}

// Close unmaps everything; the loop must have ended.
func (t *Table) Close() error { return errors.Join(t.positions.Close(), t.conns.Unmap()) }

// Ready implements reactor.Handler.
func (t *Table) Ready(data uint64, events uint32) {
	t.conns.UpdateClock()
	slot := uint32(data)
	c := t.conns.Conn(slot)
	if c.Gen() != uint16(data>>32) || c.State() == conn.StateFree || c.Is(conn.FlagDead) {
		return
	}
	if events&unix.EPOLLOUT != 0 && c.Is(conn.FlagBlocked) {
		c.Clear(conn.FlagBlocked)
		t.heartbeat.Seen(slot)
		if c.Is(conn.FlagsTee) {
			t.instruments.Tee.Wrote(slot, c, 0, 0)
		}
		t.conns.MarkDirty(slot)
	}
	if events&(unix.EPOLLIN|unix.EPOLLRDHUP|unix.EPOLLERR|unix.EPOLLHUP) != 0 {
		t.in.Readable(slot, events&(unix.EPOLLRDHUP|unix.EPOLLERR|unix.EPOLLHUP) != 0)
	}
}

// Turn implements reactor.Handler: it writes what the turn has queued.
func (t *Table) Turn() (busy bool) {
	t.conns.UpdateClock()
	t.in.ReadOn()
	listing := t.rooms.Step()
	t.delivery.Step()
	t.stepDrain()
	copying := t.stepPrecopy()
	joining := t.instruments.Tee.Step()
	admitting := t.handshakes.Admit()
	more := t.out.WriteDirty(t.write)
	t.positions.Stored().Step()
	t.delivery.FlushSettled()
	t.out.TrimTranslations(t.delivery.Busy())
	t.conns.Queues.Bin().Flush()
	t.instruments.Meter.EndTurn()
	return more || t.delivery.Busy() || len(t.conns.Dirty()) > 0 || t.in.Busy() || t.drain.stepping() || joining || copying || listing || admitting
}

// Open implements reactor.Handler: a socket was accepted.
func (t *Table) Open(fd int, peer netip.AddrPort, from *reactor.Listener) (uint64, bool) {
	message, isCheck := t.node.Checks.Take(peer)
	if isCheck {
		return t.handshakes.AcceptCheck(fd, peer, from, message)
	}
	return t.handshakes.Accept(fd, peer, from)
}

// Item implements reactor.Handler.
func (t *Table) Item(it *reactor.Item) { t.delivery.Item(it) }

// write lets a connection's socket take what it can, and goes on with the
// connection if nothing is left.
func (t *Table) write(slot uint32, c *conn.Conn) {
	t.positions.BeforeFlush(slot, c)
	empty := t.out.Flush(slot, c)
	empty = t.positions.Refill(slot, c, empty)
	switch {
	case c.Is(conn.FlagDead):
		t.release(slot, c)
	case !empty:
	case c.State() == conn.StateClosing:
		t.out.Part(slot, c)
	case c.Is(conn.FlagRelayed):
		t.relay.Write(slot, c)
	case c.Protocol().Polled && c.Is(conn.FlagAnswer) && c.State() == conn.StateOpen:
		if !t.positions.DelaysPoll(slot) {
			t.endPoll(slot, c)
		}
	}
}

// Live is the number of connections; call it on the loop.
func (t *Table) Live() int { return t.conns.Live() }

// Tick implements reactor.Handler.
func (t *Table) Tick() {
	t.conns.UpdateClock()
	t.cutOffLate()
	t.conns.Tick(t.comeDue)
	t.handshakes.Forget()
	t.relay.Tick()
	t.instruments.Tee.Note()
	t.heartbeat.Tick()
	t.conns.Queues.Trim()
	t.positions.Tick()
	t.rooms.Tick()
	t.stepRecheck()
	t.delivery.CountOverdue()
	t.conns.SweepUnserved(t.delivery.HasOverdue())
	t.FlushHistory()
	t.instruments.Meter.Advance()
}

func (t *Table) comeDue(slot uint32, c *conn.Conn, kind uint8) {
	switch {
	case kind == conn.DueKeys:
		t.handshakes.Retry(slot, c)
	case kind == conn.DueHandshake:
		t.handshakes.Timeout(slot, c)
	case kind == conn.DuePoll && c.State() == conn.StateOpen && c.Protocol().Polled:
		t.positions.PollTimedOut(slot, c)
		c.Set(conn.FlagAnswer)
		t.conns.MarkDirty(slot)
	case kind == conn.DueGoodbye && c.State() == conn.StateOpen:
		t.out.End(slot, output.Graceful, push.CloseDrain, "")
	case kind == conn.DueStore || kind == conn.DueReplay:
		t.positions.Due(slot, c, kind)
	case kind == conn.DueProbe:
		t.heartbeat.EndProbe(slot, c)
	case kind == conn.DueAnswer:
		t.heartbeat.Unanswered(slot, c)
	case kind == conn.DueClose && c.State() == conn.StateClosing:
		t.out.End(slot, output.Abort, c.Why, "")
	}
}

// Kick says goodbye to a connection; false if it is gone. Call it on the loop.
func (t *Table) Kick(h push.Handle, why push.CloseReason) bool {
	c := t.conns.At(h)
	if c == nil || c.State() == conn.StateClosing {
		return false
	}
	t.out.End(h.Slot(), output.Graceful, why, "")
	return true
}

// SetTraced turns tracing of one connection on or off. Call it on the loop.
func (t *Table) SetTraced(h push.Handle, on bool) {
	c := t.conns.At(h)
	switch {
	case c == nil:
	case on:
		c.Set(conn.FlagTraced)
	default:
		c.Clear(conn.FlagTraced)
	}
}

// FlushHistory makes the loop's latest entries visible to queries. Call it on the loop.
func (t *Table) FlushHistory() { t.instruments.History.Flush() }

// decrypted goes on with what TLS has made of input; false when the connection
// wants no more.
func (t *Table) decrypted(slot uint32, b []byte) bool {
	t.conns.UpdateClock() // the end of a handshake is no event of the socket
	c := t.conns.Conn(slot)
	t.in.Plaintext(slot, c, b)
	return c.State() != conn.StateFree && !c.Is(conn.FlagDead)
}

// tlsEnded ends a connection with which TLS cannot go on, or whose client has
// said that nothing follows.
func (t *Table) tlsEnded(slot uint32, why push.CloseReason, detail string) {
	if why == push.CloseNone {
		why = input.LossOf(t.conns.Conn(slot), nil)
	}
	t.out.End(slot, output.Abort, why, detail)
}
