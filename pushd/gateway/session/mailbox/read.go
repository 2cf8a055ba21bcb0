package mailbox

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/cursor"
	"github.com/pushfleet/pushfleet/pushd/gateway/queue"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/output"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// backlog reads the store for the mailboxes that are behind.
type backlog struct {
	conns  *conn.Records
	node   *conn.Core
	store  *conn.Store
	loop   *reactor.Loop
	queues *queue.Set
	set    *Set
	out    *output.Writer
	acks   *Acks
	frames *frames
	shards *shards
	due    *dueReads
	table  boxTable

	pending pendingReads
	retries [store.ShardCount]retryQueue
	tail    []byte // scratch buffer of offer
}

// dueReads is the connections to check at the end of the loop iteration.
type dueReads struct {
	conns   *conn.Records
	enabled bool // the node can have a store
	entries []conn.Entry
}

// schedule has the backlog check whether a connection has to read from the store.
func (d *dueReads) schedule(slot uint32) {
	if d.enabled {
		d.entries = append(d.entries, conn.Entry{Slot: slot, Gen: d.conns.Conn(slot).Gen()})
	}
}

// drained continues to read for a connection whose queue was full.
func (r *backlog) drained(slot uint32) {
	if !r.table.exists() {
		return
	}
	for b := range r.table.of(slot) {
		if b.NeedsFetch() && !b.held {
			r.due.schedule(slot)
			return
		}
	}
}

func (r *backlog) step() {
	for _, e := range r.due.entries {
		r.read(e)
	}
	r.due.entries = r.due.entries[:0]
}

// read starts the reads that a connection needs, and reports whether it needs any.
func (r *backlog) read(e conn.Entry) (asked bool) {
	c := r.conns.Conn(e.Slot)
	if c.Gen() != e.Gen || !c.Receiving() || r.set.tracker.Resuming(e.Slot) {
		return false
	}
	for b := range r.table.of(e.Slot) {
		if b.NeedsFetch() && !b.held && r.queues.Room(&c.Queue, 0) {
			r.fetch(e.Slot, c, b)
			asked = true
		}
	}
	r.set.tracker.ReleasePoll(e.Slot)
	return asked
}

func (r *backlog) fetch(slot uint32, c *conn.Conn, b *mailbox) {
	if r.retries[b.shard].away {
		r.hold(slot, b)
		return
	}
	if b.earlier && !r.checkEarlier(slot, c, b) {
		return
	}
	follower := ""
	var limits []store.Limit
	if b.user == toGroups {
		var ok bool
		follower, ok = r.prepareGroups(slot, c, b)
		if !ok {
			return
		}
		if limits, ok = r.set.joins.limits(slot, c, b); !ok {
			r.retryAfter(slot, b, r.loop.TickEvery())
			return
		}
	}
	h := r.conns.Handle(slot)
	user := b.user
	q := b.Request()
	q.Uncounted = c.Is(conn.FlagNoTries)
	q.Shard = b.shard
	canceled := r.pending.begin(slot)
	q.Canceled = canceled
	q.Got = func(got *store.Batch) {
		r.loop.Call(func() {
			if !canceled.Load() {
				r.pending.end(slot)
				r.fetched(h, user, got)
				r.set.tracker.ReleasePoll(slot)
			}
		})
	}
	if user != toGroups {
		q.To = nameOf(r.conns, slot, user)
	} else {
		q.All = r.set.GroupNames(c)
		q.Limited = limits
		q.Users = slices.DeleteFunc(r.conns.Users(slot), func(u string) bool { return r.shards.shardOf(u) != b.shard })
		q.Followers = r.set.follows.followers(slot)
		if q.Floor {
			q.To = store.GroupsOf(follower)
		} else if i := slices.IndexFunc(q.Followers, func(u string) bool { return r.shards.shardOf(u) == b.shard }); i >= 0 {
			q.To = store.GroupsOf(q.Followers[i]) // whose cursor counts the delivery attempts
		}
	}
	if q.First && !q.Floor && q.To != "" {
		q.Device = uint32(store.Hash(r.conns.PeerOf(c).Addr().AppendTo([]byte(r.conns.Client(slot).Name))))
	}
	if r.store.Inbox.Read(q) {
		b.Sent()
	} else {
		r.pending.end(slot)
		r.retryAfter(slot, b, r.loop.TickEvery())
	}
}

// scheduleAfter calls schedule after a delay.
func (r *backlog) scheduleAfter(slot uint32, after time.Duration) {
	r.conns.Due(slot, conn.DueStore, after)
}

// fetched handles the store's response for one mailbox.
func (r *backlog) fetched(h push.Handle, user uint64, got *store.Batch) {
	r.conns.UpdateClock()
	c := r.conns.At(h)
	slot := h.Slot()
	if c == nil || !c.Receiving() {
		return
	}
	b := r.table.box(slot, user)
	if b == nil {
		return
	}
	action := b.Fetched(got)
	if action == cursor.Fail {
		r.retryAfter(slot, b, retryDelay)
		return
	}
	r.retries[b.shard].away = false
	switch action {
	case cursor.Fetch:
		r.due.schedule(slot)
	case cursor.Rewind:
		r.jump(slot, c, "", func() bool { return r.relocate(slot, b, got) })
	default:
		if b.unacked {
			r.acks.acknowledge(slot, b)
		}
		if action == cursor.Gap && got.Parked == 0 && b.waiting > 0 && r.queues.Head(&c.Queue) != nil {
			// The gap would overtake the queued messages. Writing the last of them repeats the read.
			r.scheduleAfter(slot, retryDelay)
			return
		}
		if action == cursor.Gap {
			r.jump(slot, c, reasonOf(got), func() bool {
				b.Skip(got)
				return true
			})
		}
		r.offerAll(slot, c, b, got)
		if b.user == toGroups {
			r.set.joins.fetched(slot, got)
		}
	}
}

// offerAll queues the messages of a batch that the connection lacks, as far as they fit.
func (r *backlog) offerAll(slot uint32, c *conn.Conn, b *mailbox, got *store.Batch) {
	from := b.At
	messages := r.withhold(slot, c, b, got.Messages)
	for i := range messages {
		if one := &messages[i]; !b.Has(one.Seq) && !r.offer(slot, c, b, one) {
			return // the rest is read again when the queue has space
		}
	}
	switch b.Finish(got, from) {
	case cursor.Backoff:
		r.scheduleAfter(slot, staleDelay)
	case cursor.Fetch:
		r.due.schedule(slot)
	}
}

// offer queues a message from the store. It returns false if the queue or the memory is full.
func (r *backlog) offer(slot uint32, c *conn.Conn, b *mailbox, one *store.Message) bool {
	r.tail = one.AppendTail(r.tail[:0])
	if !r.queues.Room(&c.Queue, len(r.tail)) {
		return false
	}
	msg, ok := r.node.Messages.NewStored(r.tail, r.loop.Now(), 0, slab.Origin{Seq: one.Seq, User: b.user})
	if !ok {
		r.scheduleAfter(slot, retryDelay)
		return false
	}
	r.put(slot, c, b, msg, one.Seq, one.Until != 0 && time.Now().UnixMilli() > one.Until)
	return true
}

// put queues a message, or drops it if it is late, and takes over the reference.
func (r *backlog) put(slot uint32, c *conn.Conn, b *mailbox, msg slab.Ref, seq uint64, late bool) {
	b.Advance(seq)
	if late {
		r.queues.Skip(&c.Queue, slot, msg, push.DropTTL)
		r.conns.MarkDirty(slot)
		return
	}
	if r.out.Offer(slot, c, msg, 0) == push.DropNone {
		b.waiting++
	}
}

// jump calls move, which reports whether it has moved mailboxes past messages that the store has lost or deleted.
// The gap then leads from the old position to the new one. reason is that of the frame.
func (r *backlog) jump(slot uint32, c *conn.Conn, reason string, move func() bool) {
	before := r.frames.position(slot, c)
	if move() {
		if !c.Is(conn.FlagFresh) || reason != "" { // without a position, the gap is only a precaution
			r.conns.CountGap(slot, c, "retention", 1)
		}
		r.set.tracker.Jumped(slot, c, reason, before)
	}
}

// reasonOf returns the reason for the gap before a batch.
func reasonOf(got *store.Batch) string {
	if got.Parked > 0 {
		return "parked"
	}
	return ""
}
