// Package mailbox keeps the positions of a loop's connections in the store, and delivers their stored messages. Package
// position combines them with the positions in the logs.
//
// A connection that reads group messages from the store gets only messages that its node has already seen in the
// stream. Until a node has opened the store and read which groups the user follows, a connection keeps the position
// that the client sent (resume.go).
package mailbox

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/instrument"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Tracker is the calls into package position.
type Tracker struct {
	// Resuming reports whether a connection must still keep the position that its client has sent.
	Resuming func(slot uint32) bool
	// Number returns the part of a connection's position for its user's log.
	Number func(slot uint32) uint32
	// Owe has a ping bring a connection's position.
	Owe func(slot uint32)
	// ReleasePoll lets a poll end that has waited for the store.
	ReleasePoll func(slot uint32)
	// Offer queues a message that no source can replay.
	Offer func(slot uint32, c *conn.Conn, msg slab.Ref)
	// Jumped sends the gap from a position to the present one, and Incomplete a gap that leaves the position as it is.
	Jumped     func(slot uint32, c *conn.Conn, reason, before string)
	Incomplete func(slot uint32, c *conn.Conn)
	// Announce pauses a connection's output until the other nodes route these names to this node.
	Announce func(slot uint32, users, groups []string)
	// IssuesProofs reports whether positions may have a wire.Proof.
	IssuesProofs func() bool
	HasPeers     bool
}

// Set has the mailboxes of one loop. It creates and removes them, and delivers new stored messages. Each of its parts has
// one further job.
type Set struct {
	conns   *conn.Records
	node    *conn.Core
	store   *conn.Store
	access  *conn.Access
	loop    *reactor.Loop
	queues  *queue.Set
	out     *output.Writer
	groups  *router.Members
	tracker Tracker
	revoked func(slot uint32, c *conn.Conn) error // see Attach
	mem     *slab.Mapping

	follows *follows
	joins   joins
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

// New returns the mailboxes of a loop. Attach must follow.
func New(r *conn.Records, messages *conn.Store, access *conn.Access, out *output.Writer, groups *router.Members, record *instrument.History, tracker Tracker) (*Set, error) {
	node := r.Node()
	m := &Set{conns: r, node: node, store: messages, access: access, loop: r.Loop, queues: r.Queues, out: out, groups: groups, tracker: tracker}
	m.follows = &follows{conns: r, node: node, store: messages, set: m}
	m.joins = joins{set: m, pending: map[uint32]*joining{}, tickets: tickets{joins: &m.joins, tags: map[uint32]string{}}}
	m.shards = shards{conns: r, store: messages, groupsOf: m.GroupNames}
	if messages.Inbox != nil {
		if err := m.open(); err != nil {
			return nil, err
		}
	}
	m.due = dueReads{conns: r, enabled: m.table.exists()}
	m.frames = frames{conns: r, out: out, node: node, store: messages, shards: &m.shards, due: &m.due, table: m.table}
	m.acks = Acks{conns: r, store: messages, history: record, follows: m.follows, table: m.table}
	m.backlog = backlog{conns: r, node: node, store: messages, loop: r.Loop, queues: r.Queues, set: m, out: out,
		acks: &m.acks, frames: &m.frames, shards: &m.shards, due: &m.due, table: m.table}
	return m, nil
}

// Attach supplies the calls into higher parts. revoked says why the tokens of a connection no longer count.
func (m *Set) Attach(join JoinFunc, revoked func(slot uint32, c *conn.Conn) error) {
	m.follows.joinGroup, m.revoked = join, revoked
}

// open prepares the mailboxes of a node that can have a store.
func (m *Set) open() (err error) {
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
func (m *Set) Acks() *Acks { return &m.acks }

// Step reads from the store for the scheduled connections. Call it at the end of each loop iteration.
func (m *Set) Step() { m.backlog.step() }

// Close frees the memory of the mailboxes.
func (m *Set) Close() error {
	if m.mem == nil {
		return nil
	}
	return m.mem.Close()
}

// addUser starts to deliver a user's stored messages.
func (m *Set) addUser(slot uint32, user string) {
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
func (m *Set) add(slot uint32, user uint64) *mailbox {
	m.shards.track()
	return m.allocate(slot, user)
}

func (m *Set) allocate(slot uint32, user uint64) *mailbox {
	if m.conns.Conn(slot).Protocol().LiveOnly {
		return nil
	}
	shard := m.shards.shardFor(slot, user)
	now := max(store.CameFirst, m.shards.reader(shard).Last())
	return m.table.insert(slot, mailbox{Cursor: cursor.New(now), user: user, shard: shard, since: now})
}

// removeUser removes a user's mailbox.
func (m *Set) removeUser(slot uint32, user string) {
	if !m.table.exists() {
		return
	}
	m.table.remove(slot, store.Hash([]byte(user)))
}

// removeAll removes all mailboxes of a connection.
func (m *Set) removeAll(slot uint32) {
	m.table.removeAll(slot)
	m.backlog.pending.cancel(slot)
}

// leaveGroup discards a read that is under way, because it may return later messages of a group that the connection has left.
func (m *Set) leaveGroup(slot uint32) {
	if b := m.table.box(slot, toGroups); b != nil {
		b.Invalidate()
	}
}

// addGroups starts to deliver the messages that are stored for a connection's groups from now on.
func (m *Set) addGroups(slot uint32) {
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

// GroupNames never returns nil, which has another meaning in store.Ask.
func (m *Set) GroupNames(c *conn.Conn) []string {
	names := []string{}
	for _, group := range m.groups.Groups(c.Groups) {
		names = append(names, m.node.Router.GroupName(group))
	}
	return names
}
