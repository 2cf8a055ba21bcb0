package session

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Inbox is the node's store, which may be away. Its methods must not wait.
type Inbox interface {
	store.Reader
	Keeps() bool    // the fleet has a store
	Alone() bool    // no other node has read the store since this one began
	Prepares() bool // the node is a gateway; Prepare never waits on other nodes
	Prepare(users, groups []string, ready func()) (waits bool)
}

// mailbox is how far a connection has come with the stored messages of one user, or of
// all its groups, 112 bytes. While it is behind, new messages are only noted: what was missed is read from
// the inbox first, and they after it.
type mailbox struct {
	user    uint64 // hash of the name; toGroups
	at      uint64 // newest message that was offered, or that there was to offer; while it is not known, an upper bound or 0
	sent    uint64 // up to where the client has all, as frames tell it
	want    uint64 // newest one that is known of
	came    uint64 // see store.Ask
	marks   [4]uint64
	seqs    [4]uint32 // of the frames in which marks were sent
	pos     uint32    // position in the replay ring of what was sent last
	next    uint32    // mailbox of the connection
	waiting uint16    // messages in the queue
	marked  uint8     // how many marks there are
	known   bool      // at is: else it is what the user has acknowledged
	unread  bool      // there may be something behind at
	reading bool      // the inbox was asked
	begun   bool      // the inbox has answered
	unbound bool      // of groups: those that its users follow are to be joined once the node knows them
	unacked bool      // the client's position counts as acknowledged once the store has confirmed it
	earlier bool      // at is from an earlier run of a node that is alone; see checkEarlier
	stale   bool      // the answer under way is to an outdated request
	held    bool      // it is to be asked when it answers others
}

// toGroups stands for the groups of a connection where else the hash of a user does.
const toGroups = 0

func (b *mailbox) behind() bool { return b.unread || b.want > b.at }

// note has a message be read from the inbox, also if another client of the user has
// acknowledged it by then.
func (b *mailbox) note(seq uint64) {
	b.want = max(b.want, seq)
	if !b.known && (b.at == 0 || seq <= b.at) {
		b.at = seq - 1
	}
}

// settle brings sent up to date. A frame that is partly written must go on as it began,
// hence not while there is one.
func (b *mailbox) settle(c *Conn) {
	if b.known && b.waiting == 0 && c.queue.HeadOff == 0 && c.queue.Sealed == 0 {
		b.sent = b.at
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
	i, ok := m.free.Take()
	if !ok {
		return nil
	}
	m.boxes[i] = mailbox{user: user, next: m.first[slot], unread: true, came: max(store.CameFirst, m.Shared.Inbox.Last())}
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

// begin says that the client has all up to a position.
func (b *mailbox) begin(at uint64) { b.at, b.sent, b.known = at, at, true }

// join begins to deliver what is stored for the groups of a connection: from now on.
func (m *mail) join(slot uint32) *mailbox {
	if m.first == nil || !m.Shared.Inbox.Keeps() {
		return nil
	}
	b := m.box(slot, toGroups)
	if b == nil {
		if b = m.add(slot, toGroups); b != nil {
			if last := m.Shared.Inbox.Last(); last != 0 {
				b.begin(last)
				b.unread = false
			} else { // the store has not been reached yet
				m.look(slot)
			}
			m.changed(slot)
		}
	} else {
		b.stale = b.reading // the request lacks the new group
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
		if b := &m.boxes[i]; b.behind() && !b.reading && !b.held {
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
		if b := &m.boxes[i]; b.behind() && !b.reading && !b.held && m.queues.Room(&c.queue, 0) {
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
	q := store.Ask{After: b.at, Floor: !b.known, Came: b.came, First: !b.begun, Got: func(got *store.Batch) {
		m.Loop.Call(func() { m.got(h, user, got) })
	}}
	if user != toGroups {
		q.To = m.nameOf(slot, c, user)
	} else if q.All = m.groupsOf(c); q.Floor {
		q.To = store.GroupsOf(follower)
	}
	if b.reading = m.Shared.Inbox.Read(q); !b.reading {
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
	b.reading = false
	if got.Err != nil {
		m.refused(slot, b, mailRetry)
		return
	}
	m.held.away = false
	if b.stale {
		b.stale = false
		m.look(slot)
		return
	}
	if got.Rewound {
		m.rewind(slot, c, got.From, b.at)
		return
	}
	if b.begun = true; b.unacked {
		m.acknowledge(slot, c, b)
	}
	if !b.known {
		if b.at != 0 && b.at < got.From { // another client has acknowledged what this one has not had
			m.look(slot)
			return
		}
		b.known, b.at = true, got.From
	}
	b.unread = true
	if got.Missed {
		m.missed(slot, c, b, got)
	}
	before := b.at
	for i := range got.Messages {
		one := &got.Messages[i]
		if one.Seq <= b.at {
			continue
		}
		if !m.offer(slot, c, b, one) {
			return // the rest is read again when there is room
		}
	}
	if b.unread = got.More; !got.More {
		b.at = max(b.at, got.Upto)
	}
	switch {
	case !b.behind():
	case b.at == before: // what has come was not there yet
		m.later(slot, mailStale)
	default:
		m.look(slot)
	}
}

// missed tells a client that something is not kept any more.
func (m *mail) missed(slot uint32, c *Conn, b *mailbox, got *store.Batch) {
	after := m.placeOf(slot, c)
	switch {
	case len(got.Messages) > 0:
		b.at = max(b.at, got.Messages[0].Seq-1)
	case !got.More:
		b.at = max(b.at, got.Upto)
	}
	pos := m.placeOf(slot, c)
	m.out.control(slot, c, codecs[c.proto].Control(nil, wire.TypeGap, pos, wire.GapReplay(nil, after, pos)))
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
	msg, ok := m.Messages.NewStored(one.Data, m.Loop.Now(), slab.Origin{Seq: one.Seq, User: b.user})
	if !ok {
		m.later(slot, mailRetry)
		return false
	}
	m.put(slot, c, b, msg, one.Seq, one.Until != 0 && time.Now().UnixMilli() > one.Until)
	return true
}

// put takes over a reference.
func (m *mail) put(slot uint32, c *Conn, b *mailbox, msg slab.Ref, seq uint64, late bool) {
	b.at = seq
	if late {
		m.queues.Skip(&c.queue, slot, msg, push.DropTTL)
		m.markDirty(slot)
		return
	}
	if m.out.offer(slot, c, msg, 0) == push.DropNone {
		b.waiting++
	}
}

// arrived takes a message that was stored just now, or only word of it if there was no
// memory.
func (m *mail) arrived(it *reactor.Item) {
	seq := it.StoredSeq()
	c, slot := m.at(it.H), it.H.Slot()
	if c == nil || c.state != StateOpen || c.is(flagDead) || m.first == nil {
		m.release(it.Msg)
		return
	}
	if it.Msg == 0 {
		for i := m.first[slot]; i != 0; i = m.boxes[i].next {
			m.boxes[i].note(seq)
		}
		m.look(slot)
		return
	}
	user := m.Messages.Origin(it.Msg).User
	b := m.box(slot, user)
	if b == nil { // who came when nothing was stored yet
		m.goOn(slot, c)
		b = m.box(slot, user)
	}
	if b == nil {
		m.release(it.Msg)
		return
	}
	m.take(slot, c, b, it.Msg, seq)
}

// toMember takes a message to a group, of which a reference is left alone.
func (m *mail) toMember(slot uint32, c *Conn, msg slab.Ref, seq uint64) {
	b := m.box(slot, toGroups)
	if b == nil {
		m.goOn(slot, c)
		b = m.box(slot, toGroups)
	}
	switch {
	case b == nil && msg == 0:
		return
	case msg == 0:
		b.note(seq)
		m.look(slot)
		return
	}
	m.Messages.Retain(msg, 1)
	if b == nil {
		m.out.offer(slot, c, msg, 0)
		return
	}
	m.take(slot, c, b, msg, seq)
}

// take offers a message that has just arrived, or has it be read later: after others, or
// when there is room.
func (m *mail) take(slot uint32, c *Conn, b *mailbox, msg slab.Ref, seq uint64) {
	switch {
	case b.known && seq <= b.at:
		m.release(msg)
	case b.behind() || b.reading || m.awaits(m.handle(slot)) || !m.queues.Room(&c.queue, int(m.Messages.Meta(msg).Len)):
		b.note(seq)
		m.release(msg)
		m.look(slot)
	default:
		m.put(slot, c, b, msg, seq, false)
	}
}

func (m *mail) release(msg slab.Ref) {
	if msg != 0 {
		m.queues.Bin().Release(msg)
	}
}
