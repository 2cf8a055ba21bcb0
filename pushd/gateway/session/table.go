// Package session is one client connection from accept to close: handshake,
// identity, messages in and out, heartbeat, goodbye. A Table holds the
// connections of one loop and is that loop's Handler; only the loop's
// goroutine may touch it, apart from the statistics columns.
package session

import (
	"net/netip"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/apps"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/cluster/dispatch"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/native"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/tlsconn"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/observe/history"
	"github.com/pushfleet/pushfleet/pushd/observe/stats"
	"github.com/pushfleet/pushfleet/pushd/observe/tap"
	"github.com/pushfleet/pushfleet/pushd/observe/traffic"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// Shared is what the tables of a node have in common. All of it is static
// after construction or safe for concurrent use.
type Shared struct {
	Node         push.NodeID
	Epoch        string
	Clock        *reactor.Clock
	Router       *router.Router
	Messages     *slab.Messages
	Receipts     *receipt.Table
	Closed       *stats.Closed
	Tracer       *Tracer
	History      *history.Log   // nil: none is kept
	Traffic      *traffic.Meter // nil: closed connections are not ranked
	Verifier     auth.Verifier  // nil: clients name themselves
	ProxyTrusted []netip.Prefix
	AllowOrigins []string
	Shadow       bool // only clients of a tee come in
	Knobs        Knobs
	QueueKnobs   queue.Knobs
	RouterKnobs  router.Knobs
	Tap          *tap.Tap             // nil: nothing is mirrored
	TLS          *tlsconn.Server      // nil: no client speaks it
	Open         atomic.Int64         // connections of the node, handshakes included
	Others       Others               // nil: there are no other nodes
	Inbox        Inbox                // nil: class stored is a policy of queues only
	Receivers    *inbox.Receivers     // nil except on a gateway
	Dispatch     *dispatch.Dispatcher // nil: no node is named to clients
	Apps         apps.Set
	// Doubt has Table.Doubt called for a connection of any loop, and does not wait; or nil.
	Doubt func(push.Handle)
	// Uplink takes what a client sends to the back end, or refuses it with a code for the
	// client; it must not wait. nil: there is none.
	Uplink    func(users []string, conn string, data, ref []byte) (code string, err error)
	addresses addresses
}

// protocols is constant.
var protocols = native.Protocols()

// protocol returns what a connection speaks. It has no traits and no codec during the handshake.
func (c *Conn) protocol() *protocol.Protocol { return &protocols[c.proto] }

// Table is the connections of one loop: a Handler that leads what happens to
// the part whose job it is. Each part stands on records and on the parts that
// its fields name.
type Table struct {
	records
	members    membership
	trace      tracing
	tee        tee
	meter                 // Snapshot, Queued, Turns
	out        output     // to clients
	held       coalescing // before it leaves
	delivery   delivery   // from the inbox to queues
	mail       mail       // the same, for stored messages
	replays    groupReplays
	answers    // Ask, Late
	heartbeat  heartbeat
	handshakes handshakes
	commands   commands
	in         input // from clients
	view             // Fill, Age, Describe, Glance, Backlog
	drain      *draining
	away       away
}

// NewTable makes the table of a loop with room for slots connections.
func NewTable(s *Shared, loop *reactor.Loop, slots int) (*Table, error) {
	t := &Table{records: records{Shared: s, Loop: loop, scratch: make([]byte, 0, 4<<10)}}
	if err := t.open(int64(slots) + 1); err != nil {
		return nil, err
	}
	r := &t.records
	r.history.Log = s.History
	r.queues.OnDrop = func(slot uint32, msg slab.Ref, why push.DropReason) { r.recordDrop(r.handle(slot), msg, why) }
	var err error
	r.tls, err = tlsconn.New(tlsconn.Config{Server: s.TLS, Loop: loop, Buffers: r.buffers,
		Plain: t.decrypted, Waits: r.markDirty, End: t.tlsEnded}, int64(slots)+1)
	if err != nil {
		return nil, err
	}
	t.members = membership{records: r, groups: router.NewMembers(s.RouterKnobs), grants: map[uint32][]grant{}, binds: map[uint32]patterns{}}
	t.trace = tracing{r}
	t.tee = tee{records: r, members: &t.members}
	if s.Tap != nil {
		t.tee.shard = s.Tap.Loop(loop.Index)
	}
	t.mail.records, t.mail.out, t.mail.groups = r, &t.out, t.members.groups
	if err := t.mail.open(int64(slots) + 1); err != nil {
		return nil, err
	}
	t.members.mail, t.mail.members = &t.mail, &t.members
	t.meter.records, t.meter.transits = r, transits{}
	t.out = output{records: r, trace: &t.trace, tee: &t.tee, meter: &t.meter, ends: map[uint32]ending{}, replaying: map[uint32]bool{}, next: newWriter(), mail: &t.mail}
	t.held.records = r
	t.delivery = delivery{records: r, out: &t.out, members: &t.members, mail: &t.mail, replays: &t.replays}
	t.replays = groupReplays{r, &t.out, &t.mail, &t.members, &t.delivery, map[push.Handle][]*groupReplay{}}
	t.members.replays = &t.replays
	t.answers.records, t.answers.out = r, &t.out
	t.heartbeat = heartbeat{records: r, out: &t.out, answers: &t.answers, doubted: map[uint32]uint32{}}
	t.heartbeat.timeouts = t.heartbeat.timeoutsNow()
	t.handshakes = handshakes{records: r, out: &t.out, members: &t.members, trace: &t.trace, tee: &t.tee, heartbeat: &t.heartbeat, mail: &t.mail}
	t.commands = commands{r, &t.out, &t.members, &t.trace, &t.tee, &t.mail}
	t.in = input{records: r, out: &t.out, handshakes: &t.handshakes, commands: &t.commands, answers: &t.answers, buf: make([]byte, 64<<10)}
	t.handshakes.reparse = t.in.plaintext
	t.view = view{r, &t.members, &t.meter, &t.answers, &t.delivery}
	return t, nil
}

// Close unmaps everything; the loop must have ended.
func (t *Table) Close() error {
	for _, f := range []func() error{t.mail.close, t.tls.Close, t.queues.Close, t.buffers.Close, t.mapping.Close} {
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}

// Ready implements reactor.Handler.
func (t *Table) Ready(data uint64, events uint32) {
	t.nowMS = reactor.MS(t.Loop.Now())
	slot := uint32(data)
	c := &t.conns[slot]
	if c.gen != uint16(data>>32) || c.state == StateFree || c.is(flagDead) {
		return
	}
	if events&unix.EPOLLOUT != 0 && c.is(flagBlocked) {
		c.clear(flagBlocked)
		t.lastSeen[slot] = t.nowMS // it took bytes: it is alive, if slow
		if c.is(flagsTee) {
			t.tee.wrote(slot, c, 0, 0)
		}
		t.markDirty(slot)
	}
	if events&(unix.EPOLLIN|unix.EPOLLRDHUP|unix.EPOLLERR|unix.EPOLLHUP) != 0 {
		t.in.readable(slot, events&(unix.EPOLLRDHUP|unix.EPOLLERR|unix.EPOLLHUP) != 0)
	}
}

// Turn implements reactor.Handler: it writes what the turn has queued.
func (t *Table) Turn() (busy bool) {
	t.nowMS = reactor.MS(t.Loop.Now())
	t.in.readOn()
	t.delivery.stepWalks()
	t.stepDrain()
	telling := t.stepAhead()
	joining := t.tee.step()
	delay := t.Knobs.CoalesceDelay.Get()
	more := t.held.release(delay, t.write)
	dirty := t.dirty
	t.dirty = nil
	for _, slot := range dirty {
		c := &t.conns[slot]
		c.clear(flagDirty)
		if c.state != StateFree && (delay == 0 || !t.held.postpone(slot, c, delay)) {
			t.write(slot, c)
		}
	}
	if t.dirty == nil {
		t.dirty = dirty[:0]
	}
	t.mail.step()
	t.delivery.flushSettled()
	t.queues.Bin().Flush()
	t.endTurn()
	return more || len(t.delivery.walks) > 0 && !t.delivery.paced() || len(t.dirty) > 0 || len(t.in.again) > 0 || t.drain.stepping() || joining || telling
}

// Open implements reactor.Handler: a socket was accepted.
func (t *Table) Open(fd int, peer netip.AddrPort, from *reactor.Listener) (uint64, bool) {
	return t.handshakes.open(fd, peer, from)
}

// Item implements reactor.Handler.
func (t *Table) Item(it *reactor.Item) { t.delivery.item(it) }

// write lets a connection's socket take what it can, and goes on with the
// connection if nothing is left.
func (t *Table) write(slot uint32, c *Conn) {
	out, empty := t.out.flush(slot, c)
	if t.out.replays(slot) && t.out.continueReplay(slot, c) {
		if c.protocol().Polled && out > 0 {
			c.set(flagAnswer)
		}
		empty = false
	}
	if empty {
		t.mail.drained(slot)
		empty = !t.replays.advance(slot, c)
	}
	switch {
	case c.is(flagDead):
		t.release(slot, c)
	case !empty:
	case c.state == StateClosing:
		t.out.part(slot, c)
	case c.protocol().Polled && (out > 0 || c.is(flagAnswer)) && c.state == StateOpen:
		t.endPoll(slot, c)
	}
}

// Live is the number of connections; call it on the loop.
func (t *Table) Live() int { return int(t.slots.Live()) }

// Tick implements reactor.Handler.
func (t *Table) Tick() {
	t.nowMS = reactor.MS(t.Loop.Now())
	t.wheel.tick(t.comeDue)
	t.tls.Tick()
	t.handshakes.forget()
	t.heartbeat.noteKnobs()
	t.tee.note()
	t.heartbeat.sweep()
	t.heartbeat.closeSlow()
	t.askBusy()
	t.queues.Trim()
	t.mail.tick()
	t.followLate()
	t.FlushHistory()
	t.tick()
}

func (t *Table) comeDue(e entry) {
	c := &t.conns[e.slot]
	if c.gen != e.gen {
		return
	}
	switch {
	case e.kind == dueKeys && c.state == StateHandshake && c.asked != 0:
		t.in.plaintext(e.slot, c, nil)
		if c.state == StateHandshake && c.asked != 0 {
			t.due(e.slot, dueKeys, keysRound)
		}
	case e.kind == dueHandshake && c.unfinished() && c.asked != 0: // bounded by request
	case e.kind == dueHandshake && c.unfinished() && c.is(flagKeep):
		t.out.end(e.slot, abort, push.ClosePollDone, "")
	case e.kind == dueHandshake && c.unfinished():
		t.out.end(e.slot, abort, push.CloseHandshakeTimeout, "")
	case e.kind == duePoll && c.state == StateOpen && c.protocol().Polled:
		c.set(flagAnswer)
		t.markDirty(e.slot)
	case e.kind == dueGoodbye && c.state == StateOpen:
		t.out.end(e.slot, graceful, push.CloseDrain, "")
	case e.kind == dueMail && t.mail.first != nil:
		t.mail.look(e.slot)
	case e.kind == dueReplay && c.state == StateOpen:
		t.markDirty(e.slot)
	case e.kind == dueDoubt:
		t.heartbeat.judge(e.slot, c)
	case e.kind == dueAnswer:
		t.unanswered(e.slot, c)
	case e.kind == dueClose && c.state == StateClosing:
		t.out.end(e.slot, abort, c.why, "")
	}
}

// Kick says goodbye to a connection; false if it is gone. Call it on the loop.
func (t *Table) Kick(h push.Handle, why push.CloseReason) bool {
	c := t.at(h)
	if c == nil || c.state == StateClosing {
		return false
	}
	t.out.end(h.Slot(), graceful, why, "")
	return true
}

// SetTraced turns tracing of one connection on or off. Call it on the loop.
func (t *Table) SetTraced(h push.Handle, on bool) {
	c := t.at(h)
	switch {
	case c == nil:
	case on:
		c.set(flagTraced)
	default:
		c.clear(flagTraced)
	}
}
