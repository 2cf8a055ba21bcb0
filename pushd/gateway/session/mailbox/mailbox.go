package mailbox

import (
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// mailbox is a connection's position in the stored messages of one user, or of all its groups. It has 128 bytes.
// The cursor makes the decisions, and the other fields track the queue and the acknowledgements.
//
//handover:checked
type mailbox struct {
	cursor.Cursor `handover:"via Mail"`
	user          uint64      `handover:"via Mail"` // the hash of the name, or toGroups
	sent          uint64      `handover:"via Mail"` // the position that frames report
	acked         uint64      `handover:"via Mail"` // the highest position that the client has acknowledged on this connection
	since         uint64      `handover:"via Mail"` // of groups: the position from which it may read them; see join.go
	marks         [4]uint64   `handover:"via Mail"` // positions that were written and not acknowledged
	seqs          [4]uint32   `handover:"via Mail"` // the numbers of the frames that carried marks
	pos           uint32      `handover:"via Mail"` // the number of the last ordinary message that was written; see position.Place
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

// restart forgets the position of a mailbox that has written nothing yet.
func (b *mailbox) restart() {
	b.Restart(b.Came)
	*b = mailbox{Cursor: b.Cursor, user: b.user, shard: b.shard, next: b.next, unbound: b.unbound, since: b.since}
}

// forgetSent discards the written and acknowledged positions, which have lost their meaning.
func (b *mailbox) forgetSent() {
	*b = mailbox{Cursor: b.Cursor, user: b.user, shard: b.shard, next: b.next, pos: b.pos, waiting: b.waiting, held: b.held, unbound: b.unbound,
		since: b.since}
}
