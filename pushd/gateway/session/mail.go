package session

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

// Inbox is the node's store, which may be away. Its methods must not wait.
type Inbox interface {
	store.Reader
	Keeps() bool    // the fleet has a store
	Alone() bool    // no other node has read the store since this one began
	Prepares() bool // the node is a gateway; Prepare never waits on other nodes
	Prepare(users, groups []string, ready func()) (waits bool)
}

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
	unbound bool      // of groups: those that its users follow are to be joined once the node knows them
	unacked bool      // the client's position counts as acknowledged once the store has confirmed it
	earlier bool      // At is from an earlier run of a node that is alone; see checkEarlier
	held    bool      // it is to be asked when it answers others
}

// toGroups stands for the groups of a connection where else the hash of a user does.
const toGroups = 0

// settle brings sent up to date. A frame that is partly written must go on as it began,
// hence not while there is one.
func (b *mailbox) settle(c *Conn) {
	if b.Known && b.waiting == 0 && c.queue.HeadOff == 0 && c.queue.Sealed == 0 {
		b.sent = b.At
	}
}

// mail brings stored messages to connections. A node without an inbox has none of its
// tables.
type mail struct {
	*records
	out     *output
	groups  *router.Members
	members *membership
	first   []uint32 // mailbox by slot; nil without an inbox
	boxes   []mailbox
	free    slab.Slots
	mem     *slab.Mapping
	todo    []entry // connections to look at in this turn
	held    held
	begun   map[uint32]wire.Pos // by slot, of a frame that is partly written: a bind or login must not change the rest

	receivers   *inbox.Receivers // Shared.Receivers once the loop reports to it; see track
	preparing   map[push.Handle]*preparation
	registering map[push.Handle]int // see register
}

const (
	mailRetry     = time.Second // after the inbox has refused
	mailStale     = 100 * time.Millisecond
	mailboxesEach = 3 // room for so many per connection
	mailSlice     = 1000
)

func (m *mail) open(slots int64) (err error) {
	if m.Shared.Inbox == nil {
		return nil
	}
	n := slots * mailboxesEach
	m.begun, m.preparing, m.registering = map[uint32]wire.Pos{}, map[push.Handle]*preparation{}, map[push.Handle]int{}
	if m.mem, err = slab.Map(fmt.Sprintf("mail-%d", m.Loop.Index), 4<<10+slots*4+n*128); err != nil {
		return err
	}
	m.first, m.boxes, m.free = slab.Take[uint32](m.mem, slots), slab.Take[mailbox](m.mem, n), slab.NewSlots(slab.Take[uint32](m.mem, n))
	return nil
}

func (m *mail) close() error {
	if m.mem == nil {
		return nil
	}
	return m.mem.Close()
}

// box is the mailbox of a user on a connection; nil if there is none.
func (m *mail) box(slot uint32, user uint64) *mailbox {
	if m.first == nil {
		return nil
	}
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		if b := &m.boxes[i]; b.user == user {
			return b
		}
	}
	return nil
}

// sole is the mailbox of a connection whose frames have positions: it has one user.
func (m *mail) sole(slot uint32, c *Conn) *mailbox {
	if m.first == nil || !c.is(flagResume) {
		return nil
	}
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		if b := &m.boxes[i]; b.user != toGroups {
			return b
		}
	}
	return nil
}

// login begins to deliver what is stored for a user.
func (m *mail) login(slot uint32, user string) *mailbox {
	if m.first == nil || !m.Shared.Inbox.Keeps() {
		return nil
	}
	m.look(slot)
	return m.add(slot, store.Hash([]byte(user)))
}

// add makes a mailbox; nil if there is no room. Then the user gets what is stored at its
// next login.
func (m *mail) add(slot uint32, user uint64) *mailbox {
	m.track()
	return m.allocate(slot, user)
}

func (m *mail) allocate(slot uint32, user uint64) *mailbox {
	i, ok := m.free.Take()
	if !ok {
		return nil
	}
	m.boxes[i] = mailbox{Cursor: cursor.New(max(store.CameFirst, m.Shared.Inbox.Last())), user: user, next: m.first[slot]}
	m.first[slot] = i
	return &m.boxes[i]
}

func (m *mail) logout(slot uint32, user string) {
	if m.first == nil {
		return
	}
	m.remove(slot, store.Hash([]byte(user)))
}

func (m *mail) remove(slot uint32, tag uint64) {
	for at := &m.first[slot]; *at != 0; at = &m.boxes[*at].next {
		if i := *at; m.boxes[i].user == tag {
			*at = m.boxes[i].next
			m.free.Give(i)
			return
		}
	}
}

func (m *mail) leave(slot uint32) {
	if m.first == nil {
		return
	}
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		m.free.Give(i)
	}
	m.first[slot] = 0
	delete(m.begun, slot)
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

// join begins to deliver what is stored for the groups of a connection: from now on.
func (m *mail) join(slot uint32) *mailbox {
	if m.first == nil || !m.Shared.Inbox.Keeps() {
		return nil
	}
	b := m.box(slot, toGroups)
	if b == nil {
		if b = m.add(slot, toGroups); b != nil {
			if last := m.Shared.Inbox.Last(); last != 0 {
				b.startLive(last)
			} else { // the store has not been reached yet
				m.look(slot)
			}
			m.changed(slot)
		}
	} else {
		b.Invalidate()
	}
	return b
}

// look has a connection looked at at the end of the turn.
func (m *mail) look(slot uint32) {
	m.todo = append(m.todo, entry{slot: slot, gen: m.conns[slot].gen})
}

// drained resumes reading for a connection whose queue had no room for it.
func (m *mail) drained(slot uint32) {
	if m.first == nil {
		return
	}
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		if b := &m.boxes[i]; b.NeedsFetch() && !b.held {
			m.look(slot)
			return
		}
	}
}

// step asks the inbox for connections that are behind and have room.
func (m *mail) step() {
	for _, e := range m.todo {
		m.read(e)
	}
	m.todo = m.todo[:0]
}

// read asks the inbox for one connection; false if there is nothing to ask.
func (m *mail) read(e entry) (asked bool) {
	c := &m.conns[e.slot]
	if c.gen != e.gen || c.state != StateOpen || c.is(flagDead) || m.awaits(m.handle(e.slot)) {
		return false
	}
	for i := m.first[e.slot]; i != 0; i = m.boxes[i].next {
		if b := &m.boxes[i]; b.NeedsFetch() && !b.held && m.queues.Room(&c.queue, 0) {
			m.ask(e.slot, c, b)
			asked = true
		}
	}
	return asked
}

func (m *mail) ask(slot uint32, c *Conn, b *mailbox) {
	if m.held.away {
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
	h, user := m.handle(slot), b.user
	q := b.Request()
	q.Got = func(got *store.Batch) { m.Loop.Call(func() { m.got(h, user, got) }) }
	if user != toGroups {
		q.To = m.nameOf(slot, c, user)
	} else if q.All = m.groupsOf(c); q.Floor {
		q.To = store.GroupsOf(follower)
	}
	if m.Shared.Inbox.Read(q) {
		b.Sent()
	} else {
		m.refused(slot, b, m.Loop.TickEvery())
	}
}

// later has a connection looked at after a while.
func (m *mail) later(slot uint32, after time.Duration) { m.due(slot, dueMail, after) }

func (m *mail) groupsOf(c *Conn) []string {
	names := []string{}
	for _, g := range m.groups.Groups(c.groups) {
		names = append(names, m.Router.GroupName(g))
	}
	return names
}

func (m *mail) nameOf(slot uint32, c *Conn, user uint64) string {
	for _, name := range m.Router.Users(m.handle(slot), c.users) {
		if store.Hash([]byte(name)) == user {
			return name
		}
	}
	return ""
}

// got offers what the inbox had for a user.
func (m *mail) got(h push.Handle, user uint64, got *store.Batch) {
	m.nowMS = reactor.MS(m.Loop.Now())
	c, slot := m.at(h), h.Slot()
	if c == nil || c.state != StateOpen || c.is(flagDead) {
		return
	}
	b := m.box(slot, user)
	if b == nil {
		return
	}
	m.touched(slot)
	action := b.Fetched(got)
	if action == cursor.Fail {
		m.refused(slot, b, mailRetry)
		return
	}
	switch m.held.away = false; action {
	case cursor.Fetch:
		m.look(slot)
	case cursor.Rewind:
		if got.Restored {
			m.restart(slot, c, b, got.From)
		} else {
			m.rewind(slot, c, got.From, b.At)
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
func (m *mail) offerAll(slot uint32, c *Conn, b *mailbox, got *store.Batch) {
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
		m.look(slot)
	}
}

// missed tells a client that something is not kept any more.
func (m *mail) missed(slot uint32, c *Conn, b *mailbox, got *store.Batch) {
	after := m.placeOf(slot, c)
	b.Skip(got)
	pos := m.placeOf(slot, c)
	m.out.event(slot, c, protocol.Gap{After: after, Pos: pos})
}

// placeOf is the position of a connection; "" if it has none.
func (m *mail) placeOf(slot uint32, c *Conn) string {
	if b := m.sole(slot, c); b != nil {
		p := m.place(slot, c)
		return string(wire.Pos{Epoch: m.Epoch, N: b.pos, Stored: p.stored, Groups: p.groups, Came: p.came, Owner: wire.OwnerOf(b.user)}.Append(nil))
	}
	return ""
}

// offer queues a message that was read; false if there is no room.
func (m *mail) offer(slot uint32, c *Conn, b *mailbox, one *store.Message) bool {
	if !m.queues.Room(&c.queue, len(one.Data)) {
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
func (m *mail) put(slot uint32, c *Conn, b *mailbox, msg slab.Ref, seq uint64, late bool) {
	b.Advance(seq)
	if late {
		m.queues.Skip(&c.queue, slot, msg, push.DropTTL)
		m.markDirty(slot)
		return
	}
	if m.out.offer(slot, c, msg, 0) == push.DropNone {
		b.waiting++
	}
}
