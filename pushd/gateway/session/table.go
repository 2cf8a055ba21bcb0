// Package session serves the client connections of one loop. Its Table connects the parts in the
// packages below, closes and drains connections, and hands them over in an upgrade. Only the loop's
// goroutine may use a Table, apart from the statistics columns.
package session

import (
	"errors"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/delivery"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/handshake"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/heartbeat"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/input"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/mailbox"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/members"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/rooms"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
)

// Table holds the connections of one loop. It is the loop's Handler, and passes each event to the
// part that is responsible for it.
type Table struct {
	conn.Records
	*instrument.Meter  // Snapshot, Queued, Turns
	*heartbeat.Answers // Ask, Late
	view               // Fill, Age, Describe, Glance, Backlog
	members            *members.Set
	trace              *instrument.Tracing
	tee                *instrument.Tee
	out                *output.Writer
	held               output.Coalescing
	delivery           *delivery.Delivery
	mail               *mailbox.Set
	heartbeat          *heartbeat.Heartbeat
	handshakes         *handshake.Handshakes
	in                 *input.Reader
	drain              *draining
	away               away
	ahead              *ahead // set during the pre-copy of an upgrade
}

// NewTable makes the table of a loop with room for slots connections.
func NewTable(s *conn.Shared, loop *reactor.Loop, slots int) (*Table, error) {
	t, n := &Table{}, int64(slots)+1
	r := &t.Records
	err := r.Init(s, loop, n)
	if err != nil {
		return nil, err
	}
	r.TLSConns, err = tlsconn.New(tlsconn.Config{Server: s.TLS, Loop: loop, Buffers: r.Buffers,
		Plain: t.decrypted, Waits: r.MarkDirty, End: t.tlsEnded}, n)
	if err != nil {
		return nil, err
	}
	groups := router.NewMembers(s.RouterKnobs)
	if t.mail, err = mailbox.New(r, groups, n); err != nil {
		return nil, err
	}
	t.trace, t.tee, t.Meter = &instrument.Tracing{Records: r}, instrument.NewTee(r, groups), instrument.NewMeter(r)
	t.out = output.New(r, t.trace, t.tee, t.Meter, t.mail)
	t.held.Records = r
	seats := rooms.New(r, t.out)
	t.delivery = delivery.New(r, t.out, groups, t.mail, seats)
	t.members = members.New(r, groups, t.mail, t.delivery.Replays, seats)
	t.mail.Attach(t.out, t.members)
	t.Answers = heartbeat.NewAnswers(r, t.out)
	t.heartbeat = heartbeat.New(r, t.out, t.Answers)
	t.handshakes = handshake.New(r, t.out, t.members, t.trace, t.tee, t.heartbeat, t.mail,
		func(slot uint32, c *conn.Conn, more []byte) { t.in.Plaintext(slot, c, more) })
	t.in = input.New(r, t.out, t.handshakes, input.NewCommands(r, t.out, t.members, t.trace, t.tee, t.mail), t.Answers)
	t.view = view{r, t.members, t.Meter, t.Answers, t.delivery}
	return t, nil
}

// Attach connects the rooms to the rest of the node. Call it before the loop runs.
func (t *Table) Attach(n rooms.Node) { t.members.Rooms.Node = n }

// Close unmaps everything; the loop must have ended.
func (t *Table) Close() error { return errors.Join(t.mail.Close(), t.Unmap()) }

// Ready implements reactor.Handler.
func (t *Table) Ready(data uint64, events uint32) {
	t.NowMS = reactor.MS(t.Loop.Now())
	slot := uint32(data)
	c := &t.Conns[slot]
	if c.Gen != uint16(data>>32) || c.State == conn.StateFree || c.Is(conn.FlagDead) {
		return
	}
	if events&unix.EPOLLOUT != 0 && c.Is(conn.FlagBlocked) {
		c.Clear(conn.FlagBlocked)
		t.LastSeen[slot] = t.NowMS // it took bytes: it is alive, if slow
		if c.Is(conn.FlagsTee) {
			t.tee.Wrote(slot, c, 0, 0)
		}
		t.MarkDirty(slot)
	}
	if events&(unix.EPOLLIN|unix.EPOLLRDHUP|unix.EPOLLERR|unix.EPOLLHUP) != 0 {
		t.in.Readable(slot, events&(unix.EPOLLRDHUP|unix.EPOLLERR|unix.EPOLLHUP) != 0)
	}
}

// Turn implements reactor.Handler: it writes what the turn has queued.
func (t *Table) Turn() (busy bool) {
	t.NowMS = reactor.MS(t.Loop.Now())
	t.in.ReadOn()
	listing := t.members.Rooms.Step()
	t.delivery.StepWalks()
	t.stepDrain()
	telling := t.stepAhead()
	joining := t.tee.Step()
	delay := t.Knobs.CoalesceDelay.Get()
	more := t.held.Release(delay, t.write)
	dirty := t.Dirty
	t.Dirty = nil
	for i, slot := range dirty {
		if i%output.TogetherMax == 0 && delay == 0 {
			t.out.WriteTogether(dirty[i:min(len(dirty), i+output.TogetherMax)])
		}
		c := &t.Conns[slot]
		c.Clear(conn.FlagDirty)
		if c.State != conn.StateFree && (delay == 0 || !t.held.Postpone(slot, c, delay)) {
			t.write(slot, c)
		}
	}
	if t.Dirty == nil {
		t.Dirty = dirty[:0]
	}
	t.mail.Step()
	t.delivery.FlushSettled()
	t.out.TrimTranslations(t.delivery.Busy())
	t.Queues.Bin().Flush()
	t.EndTurn()
	return more || t.delivery.Busy() || len(t.Dirty) > 0 || t.in.Busy() || t.drain.stepping() || joining || telling || listing
}

// Open implements reactor.Handler: a socket was accepted.
func (t *Table) Open(fd int, peer netip.AddrPort, from *reactor.Listener) (uint64, bool) {
	return t.handshakes.Accept(fd, peer, from)
}

// Item implements reactor.Handler.
func (t *Table) Item(it *reactor.Item) { t.delivery.Item(it) }

// write lets a connection's socket take what it can, and goes on with the
// connection if nothing is left.
func (t *Table) write(slot uint32, c *conn.Conn) {
	out, empty := t.out.Flush(slot, c)
	if t.out.Replaying(slot) && t.out.ContinueReplay(slot, c) {
		if c.Protocol().Polled && out > 0 {
			c.Set(conn.FlagAnswer)
		}
		empty = false
	}
	if empty {
		t.mail.Drained(slot)
		empty = !t.delivery.Replays.Advance(slot, c)
	}
	switch {
	case c.Is(conn.FlagDead):
		t.release(slot, c)
	case !empty:
	case c.State == conn.StateClosing:
		t.out.Part(slot, c)
	case c.Protocol().Polled && (out > 0 || c.Is(conn.FlagAnswer)) && c.State == conn.StateOpen:
		t.endPoll(slot, c)
	}
}

// Live is the number of connections; call it on the loop.
func (t *Table) Live() int { return int(t.Slots.Live()) }

// Tick implements reactor.Handler.
func (t *Table) Tick() {
	t.NowMS = reactor.MS(t.Loop.Now())
	t.Wheel.Tick(t.comeDue)
	t.TLSConns.Tick()
	t.handshakes.Forget()
	t.heartbeat.NoteKnobs()
	t.tee.Note()
	t.heartbeat.Sweep()
	t.heartbeat.CloseSlow()
	t.AskBusy()
	t.Queues.Trim()
	t.mail.Tick()
	t.members.Rooms.Tick()
	t.FollowLate()
	t.FlushHistory()
	t.Meter.Advance()
}

func (t *Table) comeDue(e conn.Entry) {
	c := &t.Conns[e.Slot]
	if c.Gen != e.Gen {
		return
	}
	switch {
	case e.Kind == conn.DueKeys && c.State == conn.StateHandshake && c.Asked != 0:
		t.in.Plaintext(e.Slot, c, nil)
		if c.State == conn.StateHandshake && c.Asked != 0 {
			t.Due(e.Slot, conn.DueKeys, handshake.KeysRound)
		}
	case e.Kind == conn.DueHandshake && c.Unfinished() && c.Asked != 0: // bounded by request
	case e.Kind == conn.DueHandshake && c.Unfinished() && c.Is(conn.FlagKeep):
		t.out.End(e.Slot, output.Abort, push.ClosePollDone, "")
	case e.Kind == conn.DueHandshake && c.Unfinished():
		t.out.End(e.Slot, output.Abort, push.CloseHandshakeTimeout, "")
	case e.Kind == conn.DuePoll && c.State == conn.StateOpen && c.Protocol().Polled:
		c.Set(conn.FlagAnswer)
		t.MarkDirty(e.Slot)
	case e.Kind == conn.DueGoodbye && c.State == conn.StateOpen:
		t.out.End(e.Slot, output.Graceful, push.CloseDrain, "")
	case e.Kind == conn.DueMail:
		t.mail.Look(e.Slot)
	case e.Kind == conn.DueReplay && c.State == conn.StateOpen:
		t.MarkDirty(e.Slot)
	case e.Kind == conn.DueDoubt:
		t.heartbeat.Judge(e.Slot, c)
	case e.Kind == conn.DueAnswer:
		t.Unanswered(e.Slot, c)
	case e.Kind == conn.DueClose && c.State == conn.StateClosing:
		t.out.End(e.Slot, output.Abort, c.Why, "")
	}
}

// Kick says goodbye to a connection; false if it is gone. Call it on the loop.
func (t *Table) Kick(h push.Handle, why push.CloseReason) bool {
	c := t.At(h)
	if c == nil || c.State == conn.StateClosing {
		return false
	}
	t.out.End(h.Slot(), output.Graceful, why, "")
	return true
}

// SetTraced turns tracing of one connection on or off. Call it on the loop.
func (t *Table) SetTraced(h push.Handle, on bool) {
	c := t.At(h)
	switch {
	case c == nil:
	case on:
		c.Set(conn.FlagTraced)
	default:
		c.Clear(conn.FlagTraced)
	}
}

// FlushHistory makes the loop's latest entries visible to queries. Call it on the loop.
func (t *Table) FlushHistory() { t.Recording.Flush() }

// decrypted goes on with what TLS has made of input; false when the connection
// wants no more.
func (t *Table) decrypted(slot uint32, b []byte) bool {
	t.NowMS = reactor.MS(t.Loop.Now()) // the end of a handshake is no event of the socket
	c := &t.Conns[slot]
	t.in.Plaintext(slot, c, b)
	return c.State != conn.StateFree && !c.Is(conn.FlagDead)
}

// tlsEnded ends a connection with which TLS cannot go on, or whose client has
// said that nothing follows.
func (t *Table) tlsEnded(slot uint32, why push.CloseReason, detail string) {
	if why == push.CloseNone {
		why = input.LossOf(&t.Conns[slot], nil)
	}
	t.out.End(slot, output.Abort, why, detail)
}
