package replay

import (
	"cmp"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// Copier sends the buffers of one shard to the next process. After the first round it sends only changed buffers.
type Copier struct {
	shard *Shard
	link  *handover.Link
	out   *slab.Outgoing
	user  func(dst []byte, owner uint32) []byte
	sent  []copied          // by buffer
	left  map[uint32]uint32 // by buffer; see ClientLeaves

	// Scratch space.
	name       []byte
	names, ids []uint64
	record     handover.Enc
}

// copied is the state of a buffer that the next process has.
type copied struct {
	header
	incomplete bool
}

// Progress counts the buffers that a Copier has checked and sent, and the work for them without new messages.
type Progress struct {
	Checked, Sent int
	Work          handover.Work
}

// NewCopier returns a copier. user appends the name of a buffer's owner. No buffer may be deleted during the copy.
func (s *Shard) NewCopier(link *handover.Link, out *slab.Outgoing, user func(dst []byte, owner uint32) []byte) *Copier {
	return &Copier{shard: s, link: link, out: out, user: user, left: map[uint32]uint32{}}
}

// ClientLeaves tells the next process that one of a user's several clients is disconnected from now on. The buffer
// itself does not change, because the client stays connected if the upgrade fails.
func (c *Copier) ClientLeaves(b Buffer) { c.left[b.index] = max(1, b.shard.now()) }

// leftAt returns header.leftAt as the next process gets it.
func (c *Copier) leftAt(b Buffer) uint32 { return cmp.Or(b.leftAt, c.left[b.index]) }

// buffersPerStep limits how long publishers wait for the shard's lock.
const buffersPerStep = 64

// Step copies a few buffers, and returns the argument for the next step. A round starts with 1 and ends with 0.
func (c *Copier) Step(from uint32, p *Progress) (next uint32) {
	high := c.shard.freeHeaders.High()
	c.sent = append(c.sent, make([]copied, int(high)+1-len(c.sent))...)
	for i := from; i <= high; i++ {
		if i == from+buffersPerStep {
			return i
		}
		b := c.shard.Buffer(i)
		if b.owner == 0 {
			continue
		}
		p.Checked++
		p.Work += handover.WorkLook
		state := copied{*b.header, b.isIncomplete()}
		clear(state.lists[:])
		state.leftAt = c.leftAt(b)
		if !b.isIdle() {
			state.idleAt = 0
		}
		if state != c.sent[i] {
			c.sent[i] = state
			c.send(b)
			p.Sent++
			p.Work += handover.WorkChange + handover.Work(b.count)*handover.WorkReference
		}
	}
	return 0
}

func (c *Copier) send(b Buffer) {
	c.name = c.user(c.name[:0], b.owner)
	c.names, c.ids, c.record = c.names[:0], c.ids[:0], c.record[:0]
	for entry := range b.all {
		name := uint64(0)
		if entry.msg != 0 {
			name = c.out.Name(entry.msg)
		}
		c.names = append(c.names, name)
		c.ids = append(c.ids, entry.id)
	}
	idleAt := b.idleAt
	if !b.isIdle() {
		idleAt = b.shard.now() // A connection that is not handed over closes now.
	}
	saved := Record{
		User:       c.name,
		pos:        b.pos,
		base:       b.base,
		usedAt:     b.usedAt,
		idleAt:     idleAt,
		extra:      b.extra,
		leftAt:     c.leftAt(b),
		polled:     b.polled,
		arrival:    b.shard.arrivals[b.index],
		incomplete: b.isIncomplete(),
		skews:      b.skews(),
	}
	if b.extra == 0 {
		saved.messages = c.names
	} else {
		saved.entries = c.names
	}
	if b.shard.pool.config.Epoch != "" {
		saved.ids = c.ids
	}
	saved.Append(&c.record)
	c.link.Add(handover.KindRing, c.record)
}

// Mirror says whether only the predecessor's records decide which clients are absent, and since when. Connections are
// copied beside those records and in any order, so the copy of a connection is no new client, and its removal no leave.
func (p *Pool) Mirror(on bool) { p.mirrors.Store(on) }

// Restore replaces the buffer's contents with a record from a Copier. idle says that the user has no connection.
func (b Buffer) Restore(r *Record, in *slab.Incoming, idle bool) (err error) {
	b.idleAt = r.idleAt
	if idle {
		b.setIdle(r.idleAt)
	}
	names := r.messages
	if r.entries != nil {
		names = r.entries
	}
	entries := make([]entry, len(names))
	defer b.shard.pool.release(entries)
	for i, name := range names {
		if i < len(r.ids) {
			entries[i].id = r.ids[i]
		}
		entries[i].skew = skewAt(r.skews, i+1)
		if name == 0 {
			continue
		}
		entries[i].msg, err = in.Ref(name)
		if err != nil {
			return err
		}
	}
	b.Clear()
	b.extra = r.extra
	b.skew = skewAt(r.skews, 0)
	b.pushAll(entries)
	b.skew = skewAt(r.skews, len(entries))
	b.pos, b.base = r.pos, r.base
	b.usedAt, b.leftAt, b.polled = r.usedAt, r.leftAt, r.polled
	delete(b.shard.incomplete, b.index)
	if r.incomplete {
		b.MarkIncomplete()
	}
	if r.arrival.at != 0 {
		b.shard.arrivals[b.index] = r.arrival
	}
	return nil
}

// Start returns the position at which the next new buffer starts.
func (s *Shard) Start() uint32 { return s.start }

// RaiseStart keeps new buffers from reusing the positions of the previous process.
func (s *Shard) RaiseStart(pos uint32) { s.start = max(s.start, pos) }

// HandOver adds the state to the router's record for the next process.
func (a *Activity) HandOver(to *handover.Router) {
	to.Secret = a.secret[:]
	to.LostAt = savedLoss(a.loss.last.sentAt.Load())
	to.LostNumber = a.loss.last.number.Load()
	for i := range a.buckets {
		b := &a.buckets[i]
		to.SentAt = append(to.SentAt, uint64(b.sentAt.Load()))
		to.EmptiedAt = append(to.EmptiedAt, uint64(b.emptiedAt.Load()))
		to.Numbers = append(to.Numbers, b.number.Load())
	}
}

// TakeOver restores the state that HandOver has added.
func (a *Activity) TakeOver(from *handover.Router) {
	copy(a.secret[:], from.Secret)
	for i, at := range from.SentAt {
		a.buckets[i%buckets].sentAt.Store(uint32(at))
		a.buckets[i%buckets].inherited.sentAt.Store(uint32(at))
	}
	if from.SentAt != nil {
		a.loss.broadcastAt.Store(a.buckets[0].sentAt.Load())
		a.loss.last.note(restoredLoss(from.LostAt), from.LostNumber)
	}
	for i, at := range from.EmptiedAt {
		a.buckets[i%buckets].emptiedAt.Store(uint32(at))
	}
	for i, number := range from.Numbers {
		a.buckets[i%buckets].number.Store(number)
		a.buckets[i%buckets].inherited.number.Store(number)
		a.total.Store(max(a.total.Load(), number))
	}
}
