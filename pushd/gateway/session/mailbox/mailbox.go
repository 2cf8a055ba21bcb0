// Package mailbox delivers stored messages to the connections of a loop, and passes their
// acknowledgements on to the store.
package mailbox

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// mailbox is a connection's subscription to the stored messages of one user, or of all its groups.
// It has 112 bytes. The cursor makes the decisions; the rest tracks the queue and the acknowledgements.
type mailbox struct {
	cursor.Cursor
	user    uint64 // hash of the name; toGroups
	sent    uint64 // up to where the client has all, as frames tell it
	marks   [4]uint64
	seqs    [4]uint32 // of the frames in which marks were sent
	pos     uint32    // position in the replay ring of what was sent last
	next    uint32    // mailbox of the connection
	waiting uint16    // messages in the queue
	marked  uint8     // how many marks there are
	shard   store.Shard
	unbound bool // of groups: those that its users follow are to be joined once the node knows them
	unacked bool // the client's position counts as acknowledged once the store has confirmed it
	earlier bool // At is from an earlier run of a node that is alone; see checkEarlier
	held    bool // it is to be asked when it answers others
}

// toGroups stands for the groups of a connection where else the hash of a user does.
const toGroups = 0

// settle brings sent up to date. A frame that is partly written must go on as it began,
// hence not while there is one.
func (b *mailbox) settle(c *conn.Conn) {
	if b.Known && b.waiting == 0 && c.Queue.HeadOff == 0 && c.Queue.Sealed == 0 {
		b.sent = b.At
	}
}

// Set brings stored messages to connections. A node without an inbox has none of its
// tables.
type Set struct {
	*conn.Records
	out     Output
	groups  *router.Members
	members Members
	First   []uint32 // mailbox by slot; nil without an inbox
	Boxes   []mailbox
	free    slab.Slots
	mem     *slab.Mapping
	todo    []conn.Entry // connections to look at in this turn
	Held    [store.ShardCount]held

	layout      store.Layout        // nil without Shared.Layout; see Relayout
	tracking    bool                // the loop reports its names to layout
	registering map[push.Handle]int // see register
}

const (
	mailRetry     = time.Second // after the inbox has refused
	mailStale     = 100 * time.Millisecond
	mailboxesEach = 3 // room for so many per connection
	mailSlice     = 1000
)

// Output is the part of a loop's output that the mailboxes write to.
type Output interface {
	Offer(slot uint32, c *conn.Conn, msg slab.Ref, pos uint32) push.DropReason
	Event(slot uint32, c *conn.Conn, e protocol.Event)
	Announce(slot uint32, users, groups []string)
}

// Members joins a connection to the groups that its users follow.
type Members interface {
	Follow(slot uint32, c *conn.Conn, groups []string) (whole bool)
}

// New returns the mailboxes of a loop. Output and membership also call the mailboxes, so
// Attach supplies them afterwards.
func New(r *conn.Records, groups *router.Members, slots int64) (_ *Set, err error) {
	m := &Set{Records: r, groups: groups}
	if m.Shared.Inbox == nil {
		return m, nil
	}
	if m.Shared.Layout != nil {
		m.layout = m.Shared.Layout()
	}
	n := slots * mailboxesEach
	m.registering = map[push.Handle]int{}
	if m.mem, err = slab.Map(fmt.Sprintf("mail-%d", m.Loop.Index), 4<<10+slots*4+n*128); err != nil {
		return nil, err
	}
	m.First, m.Boxes, m.free = slab.Take[uint32](m.mem, slots), slab.Take[mailbox](m.mem, n), slab.NewSlots(slab.Take[uint32](m.mem, n))
	return m, nil
}

// Attach completes the construction.
func (m *Set) Attach(out Output, members Members) { m.out, m.members = out, members }

// Enabled reports whether the node can deliver stored messages.
func (m *Set) Enabled() bool { return m.First != nil }

// Close frees the memory of the mailboxes.
func (m *Set) Close() error {
	if m.mem == nil {
		return nil
	}
	return m.mem.Close()
}

// box is the mailbox of a user on a connection; nil if there is none.
func (m *Set) box(slot uint32, user uint64) *mailbox {
	if m.First == nil {
		return nil
	}
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		if b := &m.Boxes[i]; b.user == user {
			return b
		}
	}
	return nil
}

// sole is the mailbox of a connection whose frames have positions: it has one user.
func (m *Set) sole(slot uint32, c *conn.Conn) *mailbox {
	if m.First == nil || !c.Is(conn.FlagResume) {
		return nil
	}
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		if b := &m.Boxes[i]; b.user != toGroups {
			return b
		}
	}
	return nil
}

// Login begins to deliver what is stored for a user.
func (m *Set) Login(slot uint32, user string) *mailbox {
	if m.First == nil || !m.Shared.Inbox.Keeps() {
		return nil
	}
	m.Look(slot)
	return m.add(slot, store.Hash([]byte(user)))
}

// add makes a mailbox; nil if there is no room. Then the user gets what is stored at its
// next login.
func (m *Set) add(slot uint32, user uint64) *mailbox {
	m.track()
	return m.allocate(slot, user)
}

func (m *Set) allocate(slot uint32, user uint64) *mailbox {
	if m.Conns[slot].Protocol().LiveOnly {
		return nil
	}
	i, ok := m.free.Take()
	if !ok {
		return nil
	}
	shard := m.shardFor(slot, user)
	m.Boxes[i] = mailbox{Cursor: cursor.New(max(store.CameFirst, m.reader(shard).Last())), user: user, shard: shard, next: m.First[slot]}
	m.First[slot] = i
	return &m.Boxes[i]
}

// Logout removes a user's mailbox.
func (m *Set) Logout(slot uint32, user string) {
	if m.First == nil {
		return
	}
	m.remove(slot, store.Hash([]byte(user)))
}

func (m *Set) remove(slot uint32, tag uint64) {
	for at := &m.First[slot]; *at != 0; at = &m.Boxes[*at].next {
		if i := *at; m.Boxes[i].user == tag {
			*at = m.Boxes[i].next
			m.free.Give(i)
			return
		}
	}
}

// Leave removes all mailboxes of a connection.
func (m *Set) Leave(slot uint32) {
	if m.First == nil {
		return
	}
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		m.free.Give(i)
	}
	m.First[slot] = 0
}

// resume continues after a position up to which the client has all messages.
func (b *mailbox) resume(at uint64) {
	b.Resume(at)
	b.sent = at
}

// startLive starts at the node's own position.
func (b *mailbox) startLive(last uint64) {
	b.StartLive(last)
	b.sent = last
}

// Join begins to deliver what is stored for the groups of a connection: from now on.
func (m *Set) Join(slot uint32) *mailbox {
	if m.First == nil || !m.Shared.Inbox.Keeps() {
		return nil
	}
	b := m.box(slot, toGroups)
	if b == nil {
		if b = m.add(slot, toGroups); b != nil {
			if last := m.reader(b.shard).Last(); last != 0 {
				b.startLive(last)
			} else { // the store has not been reached yet
				m.Look(slot)
			}
			m.Changed(slot)
		}
	} else {
		b.Invalidate()
	}
	return b
}

// Look checks at the end of the turn whether a connection has to read from the store.
func (m *Set) Look(slot uint32) {
	if m.First != nil {
		m.todo = append(m.todo, conn.Entry{Slot: slot, Gen: m.Conns[slot].Gen})
	}
}

// Drained resumes reading for a connection whose queue had no room for it.
func (m *Set) Drained(slot uint32) {
	if m.First == nil {
		return
	}
	for i := m.First[slot]; i != 0; i = m.Boxes[i].next {
		if b := &m.Boxes[i]; b.NeedsFetch() && !b.held {
			m.Look(slot)
			return
		}
	}
}

// Step asks the inbox for connections that are behind and have room.
func (m *Set) Step() {
	for _, e := range m.todo {
		m.read(e)
	}
	m.todo = m.todo[:0]
}

// read asks the inbox for one connection; false if there is nothing to ask.
func (m *Set) read(e conn.Entry) (asked bool) {
	c := &m.Conns[e.Slot]
	if c.Gen != e.Gen || c.State != conn.StateOpen || c.Is(conn.FlagDead) || m.Awaits(m.Handle(e.Slot)) {
		return false
	}
	for i := m.First[e.Slot]; i != 0; i = m.Boxes[i].next {
		if b := &m.Boxes[i]; b.NeedsFetch() && !b.held && m.Queues.Room(&c.Queue, 0) {
			m.ask(e.Slot, c, b)
			asked = true
		}
	}
	return asked
}

func (m *Set) ask(slot uint32, c *conn.Conn, b *mailbox) {
	if m.Held[b.shard].away {
		m.hold(slot, b)
		return
	}
	if b.earlier && !m.checkEarlier(slot, c, b) {
		return
	}
	follower := ""
	if b.user == toGroups {
		var ok bool
		if follower, ok = m.prepareGroups(slot, c, b); !ok {
			return
		}
	}
	h, user := m.Handle(slot), b.user
	q := b.Request()
	q.Shard = b.shard
	q.Got = func(got *store.Batch) { m.Loop.Call(func() { m.got(h, user, got) }) }
	if user != toGroups {
		q.To = m.nameOf(slot, c, user)
	} else if q.All = m.GroupsOf(c); q.Floor {
		q.To = store.GroupsOf(follower)
	}
	if m.Shared.Inbox.Read(q) {
		b.Sent()
	} else {
		m.refused(slot, b, m.Loop.TickEvery())
	}
}

// later has a connection looked at after a while.
func (m *Set) later(slot uint32, after time.Duration) { m.Due(slot, conn.DueMail, after) }

// GroupsOf returns the names of a connection's groups.
func (m *Set) GroupsOf(c *conn.Conn) []string {
	names := []string{}
	for _, g := range m.groups.Groups(c.Groups) {
		names = append(names, m.Router.GroupName(g))
	}
	return names
}

func (m *Set) nameOf(slot uint32, c *conn.Conn, user uint64) string {
	for _, name := range m.Router.Users(m.Handle(slot), c.Users) {
		if store.Hash([]byte(name)) == user {
			return name
		}
	}
	return ""
}

// got offers what the inbox had for a user.
func (m *Set) got(h push.Handle, user uint64, got *store.Batch) {
	m.NowMS = reactor.MS(m.Loop.Now())
	c, slot := m.At(h), h.Slot()
	if c == nil || c.State != conn.StateOpen || c.Is(conn.FlagDead) {
		return
	}
	b := m.box(slot, user)
	if b == nil {
		return
	}
	m.Touched(slot)
	action := b.Fetched(got)
	if action == cursor.Fail {
		m.refused(slot, b, mailRetry)
		return
	}
	switch m.Held[b.shard].away = false; action {
	case cursor.Fetch:
		m.Look(slot)
	case cursor.Rewind:
		switch {
		case !got.Restored:
			m.Rewind(slot, c, b.shard, got.From, b.At)
		case b.Known && b.shard != 0 && store.ShardOf(b.At) == 0:
			m.translate(slot, c, b, got.From)
		default:
			m.restart(slot, c, b, got.From)
		}
	default:
		if b.unacked {
			m.acknowledge(slot, c, b)
		}
		if action == cursor.Gap {
			m.missed(slot, c, b, got)
		}
		m.offerAll(slot, c, b, got)
	}
}

// offerAll queues the messages of a batch that the connection lacks, as far as they fit.
func (m *Set) offerAll(slot uint32, c *conn.Conn, b *mailbox, got *store.Batch) {
	from := b.At
	for i := range got.Messages {
		if one := &got.Messages[i]; !b.Has(one.Seq) && !m.offer(slot, c, b, one) {
			return // the rest is read again when there is room
		}
	}
	switch b.Finish(got, from) {
	case cursor.Backoff:
		m.later(slot, mailStale)
	case cursor.Fetch:
		m.Look(slot)
	}
}

// missed tells a client that something is not kept any more.
func (m *Set) missed(slot uint32, c *conn.Conn, b *mailbox, got *store.Batch) {
	after := m.PlaceOf(slot, c)
	b.Skip(got)
	pos := m.PlaceOf(slot, c)
	m.out.Event(slot, c, protocol.Gap{After: after, Pos: pos})
}

// PlaceOf is the position of a connection; "" if it has none.
func (m *Set) PlaceOf(slot uint32, c *conn.Conn) string {
	if b := m.sole(slot, c); b != nil {
		p := m.Place(slot, c)
		return string(wire.Pos{Epoch: m.Epoch, N: b.pos, Stored: p.stored, Groups: p.groups, Came: p.came, Owner: wire.OwnerOf(b.user)}.Append(nil))
	}
	return ""
}

// offer queues a message that was read; false if there is no room.
func (m *Set) offer(slot uint32, c *conn.Conn, b *mailbox, one *store.Message) bool {
	if !m.Queues.Room(&c.Queue, len(one.Data)) {
		return false
	}
	msg, ok := m.Messages.NewStored(one.Data, m.Loop.Now(), 0, slab.Origin{Seq: one.Seq, User: b.user})
	if !ok {
		m.later(slot, mailRetry)
		return false
	}
	m.put(slot, c, b, msg, one.Seq, one.Until != 0 && time.Now().UnixMilli() > one.Until)
	return true
}

// put takes over a reference.
func (m *Set) put(slot uint32, c *conn.Conn, b *mailbox, msg slab.Ref, seq uint64, late bool) {
	b.Advance(seq)
	if late {
		m.Queues.Skip(&c.Queue, slot, msg, push.DropTTL)
		m.MarkDirty(slot)
		return
	}
	if m.out.Offer(slot, c, msg, 0) == push.DropNone {
		b.waiting++
	}
}
