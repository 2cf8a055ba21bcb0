package position

import (
	"fmt"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// mailbox is a connection's position in the stored messages of one user, or of all its groups. It has 120 bytes.
// The cursor makes the decisions, and the other fields track the queue and the acknowledgements.
//
//handover:checked
type mailbox struct {
	cursor.Cursor `handover:"via Mail"`
	user          uint64      `handover:"via Mail"` // the hash of the name, or toGroups
	sent          uint64      `handover:"via Mail"` // the position that frames report
	acked         uint64      `handover:"via Mail"` // the highest position that the client has acknowledged on this connection
	marks         [4]uint64   `handover:"via Mail"` // positions that were written and not acknowledged
	seqs          [4]uint32   `handover:"via Mail"` // the numbers of the frames that carried marks
	pos           uint32      `handover:"via Mail"` // the position in the replay buffer of the last message that was written
	next          uint32      `handover:"rebuilt"`  // the connection's next mailbox
	waiting       uint16      `handover:"rebuilt"`  // messages in the queue
	marked        uint8       `handover:"via Mail"` // entries in marks
	shard         store.Shard `handover:"rebuilt"`
	unbound       bool        `handover:"via Mail"` // of groups: the connection has yet to join the groups that its users follow
	unacked       bool        `handover:"rebuilt"`  // the client's position counts as acknowledged once the store has confirmed it
	earlier       bool        `handover:"rebuilt"`  // At is from an earlier run of a node without peers; see checkEarlier
	held          bool        `handover:"rebuilt"`  // it waits in a retryQueue
}

// toGroups takes the place of a user's hash in the mailbox for a connection's groups.
const toGroups = 0

// settle brings sent up to date, unless a frame is partly written and must keep its position.
func (b *mailbox) settle(c *conn.Conn) {
	if b.Known && b.waiting == 0 && c.Queue.HeadOff == 0 && c.Queue.Sealed == 0 {
		b.sent = b.At
	}
}

// Mailboxes keeps the positions of a loop's connections in the store, and delivers stored messages.
type Mailboxes struct {
	conns   *conn.Records
	node    *conn.Shared
	loop    *reactor.Loop
	queues  *queue.Set
	tracker *Tracker
	out     *output.Writer
	history *instrument.History

	first   []uint32 // by slot, the index of its first mailbox; nil on a node that cannot have a store
	boxes   []mailbox
	free    slab.Slots
	mem     *slab.Mapping
	todo    []conn.Entry // connections to check at the end of the loop iteration
	pending pendingReads
	retries [store.ShardCount]retryQueue
	frame   framePosition // see BeginFrames
	tail    []byte        // scratch buffer of offer

	layout   store.Layout // nil without Shared.Layout; see Relayout
	tracking bool         // the loop reports its names to layout
}

const (
	retryDelay    = time.Second // after a failed read
	staleDelay    = 100 * time.Millisecond
	mailboxesEach = 3 // on average per connection
	connsPerStep  = 1000
)

func newMailboxes(t *Tracker, record *instrument.History) (*Mailboxes, error) {
	r := t.conns
	m := &Mailboxes{conns: r, node: r.Node(), loop: r.Loop, queues: r.Queues, tracker: t, out: t.out, history: record}
	if m.node.Inbox == nil {
		return m, nil
	}
	if m.node.Layout != nil {
		m.layout = m.node.Layout()
	}
	slots := int64(r.Capacity())
	n := slots * mailboxesEach
	mem, err := slab.Map(fmt.Sprintf("mail-%d", m.loop.Index), 4<<10+slots*4+n*128)
	if err != nil {
		return nil, err
	}
	m.mem = mem
	m.first = slab.Take[uint32](mem, slots)
	m.boxes = slab.Take[mailbox](mem, n)
	m.free = slab.NewSlots(slab.Take[uint32](mem, n))
	m.out.SetPositions(m)
	r.Watch(m.appendState)
	return m, nil
}

// close frees the memory of the mailboxes.
func (m *Mailboxes) close() error {
	if m.mem == nil {
		return nil
	}
	return m.mem.Close()
}

// box returns the mailbox of a user on a connection, or nil.
func (m *Mailboxes) box(slot uint32, user uint64) *mailbox {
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

// sole returns the mailbox of the only user of a connection whose frames carry positions, or nil.
func (m *Mailboxes) sole(slot uint32, c *conn.Conn) *mailbox {
	if m.first == nil || !c.Is(conn.FlagResume) {
		return nil
	}
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		if b := &m.boxes[i]; b.user != toGroups {
			return b
		}
	}
	return nil
}

// addUser starts to deliver a user's stored messages.
func (m *Mailboxes) addUser(slot uint32, user string) {
	if m.first == nil || !m.node.Inbox.Keeps() {
		return
	}
	if g := m.box(slot, toGroups); g != nil {
		g.acked = 0 // Acknowledged must not repeat it for the new user
	}
	m.schedule(slot)
	m.add(slot, store.Hash([]byte(user)))
}

// add creates a mailbox. If the table is full it returns nil, and the user gets their stored messages at the next
// login.
func (m *Mailboxes) add(slot uint32, user uint64) *mailbox {
	m.track()
	return m.allocate(slot, user)
}

func (m *Mailboxes) allocate(slot uint32, user uint64) *mailbox {
	if m.conns.Conn(slot).Protocol().LiveOnly {
		return nil
	}
	i, ok := m.free.Take()
	if !ok {
		return nil
	}
	shard := m.shardFor(slot, user)
	m.boxes[i] = mailbox{Cursor: cursor.New(max(store.CameFirst, m.reader(shard).Last())), user: user, shard: shard, next: m.first[slot]}
	m.first[slot] = i
	return &m.boxes[i]
}

// removeUser removes a user's mailbox.
func (m *Mailboxes) removeUser(slot uint32, user string) {
	if m.first == nil {
		return
	}
	m.remove(slot, store.Hash([]byte(user)))
}

func (m *Mailboxes) remove(slot uint32, tag uint64) {
	for at := &m.first[slot]; *at != 0; at = &m.boxes[*at].next {
		if i := *at; m.boxes[i].user == tag {
			*at = m.boxes[i].next
			m.free.Give(i)
			return
		}
	}
}

// removeAll removes all mailboxes of a connection.
func (m *Mailboxes) removeAll(slot uint32) {
	if m.first == nil {
		return
	}
	for i := m.first[slot]; i != 0; i = m.boxes[i].next {
		m.free.Give(i)
	}
	m.first[slot] = 0
	m.pending.cancel(slot)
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

// addGroups starts to deliver the messages that are stored for a connection's groups from now on.
func (m *Mailboxes) addGroups(slot uint32) {
	if m.first == nil || !m.node.Inbox.Keeps() {
		return
	}
	if b := m.box(slot, toGroups); b != nil {
		b.Invalidate()
		return
	}
	b := m.add(slot, toGroups)
	if b == nil {
		return
	}
	if last := m.reader(b.shard).Last(); last != 0 {
		b.startLive(last)
	} else { // the store has not been reached yet
		m.schedule(slot)
	}
}

func (m *Mailboxes) nameOf(slot uint32, user uint64) string {
	for _, name := range m.conns.Users(slot) {
		if store.Hash([]byte(name)) == user {
			return name
		}
	}
	return ""
}
