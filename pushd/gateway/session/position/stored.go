package position

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Mailboxes keeps the positions of a loop's connections in the store. It creates and removes their mailboxes, and
// delivers new stored messages. Each of its parts has one further job, and calls only the parts that follow it here.
type Mailboxes struct {
	conns   *conn.Records
	node    *conn.Core
	store   *conn.Store
	loop    *reactor.Loop
	queues  *queue.Set
	tracker *Tracker
	out     *output.Writer
	mem     *slab.Mapping

	backlog backlog
	acks    Acks
	frames  frames
	shards  shards
	due     dueReads
	table   boxTable
}

const (
	retryDelay    = time.Second // after a failed read
	staleDelay    = 100 * time.Millisecond
	mailboxesEach = 3 // on average per connection
	connsPerStep  = 1000
)

func newMailboxes(t *Tracker, record *instrument.History) (*Mailboxes, error) {
	r, node := t.conns, t.node
	m := &Mailboxes{conns: r, node: node, store: t.store, loop: r.Loop, queues: r.Queues, tracker: t, out: t.out}
	m.shards = shards{conns: r, store: t.store, groupsOf: t.groupsOf}
	if t.store.Inbox != nil {
		if err := m.open(); err != nil {
			return nil, err
		}
	}
	m.due = dueReads{conns: r, enabled: m.table.exists()}
	m.frames = frames{conns: r, out: t.out, node: node, store: t.store, shards: &m.shards, due: &m.due, table: m.table}
	m.acks = Acks{conns: r, store: t.store, history: record, follows: t.follows, table: m.table}
	m.backlog = backlog{conns: r, node: node, store: t.store, loop: r.Loop, queues: r.Queues, tracker: t, out: t.out,
		acks: &m.acks, frames: &m.frames, shards: &m.shards, due: &m.due, table: m.table}
	return m, nil
}

// open prepares the mailboxes of a node that can have a store.
func (m *Mailboxes) open() (err error) {
	if m.store.Layout != nil {
		m.shards.layout = m.store.Layout()
	}
	slots := int64(m.conns.Capacity())
	n := slots * mailboxesEach
	m.mem, err = slab.Map(fmt.Sprintf("mail-%d", m.loop.Index), 4<<10+slots*4+n*int64(unsafe.Sizeof(mailbox{})+4))
	if err != nil {
		return err
	}
	m.table.first = slab.Take[uint32](m.mem, slots)
	m.table.boxes = slab.Take[mailbox](m.mem, n)
	m.table.free = new(slab.NewSlots(slab.Take[uint32](m.mem, n)))
	m.out.SetPositions(&m.frames)
	m.conns.Watch(m.table.appendState)
	return nil
}

// Acks returns the part that handles acknowledgements.
func (m *Mailboxes) Acks() *Acks { return &m.acks }

// Step reads from the store for the scheduled connections. Call it at the end of each loop iteration.
func (m *Mailboxes) Step() { m.backlog.step() }

// close frees the memory of the mailboxes.
func (m *Mailboxes) close() error {
	if m.mem == nil {
		return nil
	}
	return m.mem.Close()
}

// addUser starts to deliver a user's stored messages.
func (m *Mailboxes) addUser(slot uint32, user string) {
	if !m.table.exists() || !m.store.Inbox.Keeps() {
		return
	}
	if g := m.table.box(slot, toGroups); g != nil {
		g.acked = 0 // Acknowledged must not repeat it for the new user
	}
	m.due.schedule(slot)
	m.add(slot, store.Hash([]byte(user)))
}

// add creates a mailbox. If the table is full it returns nil, and the user gets their stored messages at the next
// login.
func (m *Mailboxes) add(slot uint32, user uint64) *mailbox {
	m.shards.track()
	return m.allocate(slot, user)
}

func (m *Mailboxes) allocate(slot uint32, user uint64) *mailbox {
	if m.conns.Conn(slot).Protocol().LiveOnly {
		return nil
	}
	shard := m.shards.shardFor(slot, user)
	now := max(store.CameFirst, m.shards.reader(shard).Last())
	return m.table.insert(slot, mailbox{Cursor: cursor.New(now), user: user, shard: shard, since: now})
}

// removeUser removes a user's mailbox.
func (m *Mailboxes) removeUser(slot uint32, user string) {
	if !m.table.exists() {
		return
	}
	m.table.remove(slot, store.Hash([]byte(user)))
}

// removeAll removes all mailboxes of a connection.
func (m *Mailboxes) removeAll(slot uint32) {
	m.table.removeAll(slot)
	m.backlog.pending.cancel(slot)
}

// leaveGroup discards a read that is under way, because it may return later messages of a group that the connection has left.
func (m *Mailboxes) leaveGroup(slot uint32) {
	if b := m.table.box(slot, toGroups); b != nil {
		b.Invalidate()
	}
}

// addGroups starts to deliver the messages that are stored for a connection's groups from now on.
func (m *Mailboxes) addGroups(slot uint32) {
	if !m.table.exists() || !m.store.Inbox.Keeps() {
		return
	}
	if b := m.table.box(slot, toGroups); b != nil {
		b.Widen(m.shards.reader(b.shard).Last())
		return
	}
	b := m.add(slot, toGroups)
	if b == nil {
		return
	}
	if last := m.shards.reader(b.shard).Last(); last != 0 {
		b.startLive(last)
	} else { // the store has not been reached yet
		m.due.schedule(slot)
	}
}
