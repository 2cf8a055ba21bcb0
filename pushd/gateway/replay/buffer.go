package replay

import "github.com/pushfleet/pushfleet/pushd/memory/slab"

// Buffer holds the newest positions of one user. A value is valid while its shard is locked.
type Buffer struct {
	*header
	shard *Shard
	index uint32
}

// header is the fixed part of a buffer, 72 bytes. Times are readings of the millisecond clock.
type header struct {
	owner      uint32 // 0 if the header is free
	pos        uint32 // the newest position
	skew       uint32 // of pos; see Place
	firstSkew  uint32 // of the position before the oldest entry, if there is one
	base       uint32 // the position at which the buffer was created
	count      uint32 // the entries have the positions pos-count+1 to pos
	extra      uint32 // the number of entries that are holes or belong to segments
	head, tail uint32 // the oldest and the newest entry; head also links the free headers
	usedAt     uint32 // the last message or resume
	idleAt     uint32 // when the last connection closed
	leftAt     uint32 // since when one of the user's several clients may be disconnected, or 0
	lists      [listKinds]links
	polled     uint64 // the polls have covered the fan-outs up to this number; see Activity
}

// entry is one position, 24 bytes.
type entry struct {
	msg  slab.Ref // 0 for a hole or the head of a segment
	next uint32
	id   uint64 // identifies the message on all nodes, or is 0; in the head of a segment, the segment's length
	skew uint32
}

// segmentMax limits the length of a segment. Message IDs are random, and therefore larger.
const segmentMax = 1 << 16

// segmentLength returns 0 unless e is the head of a segment.
func (e *entry) segmentLength() uint32 {
	if e.msg != 0 || e.id > segmentMax {
		return 0
	}
	return uint32(e.id)
}

// isAfter compares two positions or two clock readings, both of which wrap.
func isAfter(a, b uint32) bool { return int32(a-b) > 0 }

// Owner returns the argument of Shard.Create.
func (b Buffer) Owner() uint32 { return b.owner }

// Pos returns the newest position.
func (b Buffer) Pos() uint32 { return b.pos }

// First returns the position before the oldest entry.
func (b Buffer) First() uint32 { return b.pos - b.count }

// Len returns the number of buffered messages.
func (b Buffer) Len() (n int) {
	for e := range b.all {
		if e.msg != 0 {
			n++
		}
	}
	return n
}

func (b Buffer) all(yield func(entry) bool) {
	for i := b.head; i != 0; i = b.shard.entries[i].next {
		if !yield(b.shard.entries[i]) {
			return
		}
	}
}

// Append gives a message the next position. If kept is true, the buffer has taken its own reference to it.
func (b Buffer) Append(msg slab.Ref, id uint64) (at Place, kept bool) {
	b.reserve(1)
	limit := uint32(b.shard.pool.config.MessagesMax.Get())
	for b.count > 0 && b.count-b.extra >= limit {
		b.dropOldest()
	}
	e := entry{msg: msg, id: id}
	e.skew = b.skew + b.shard.pool.skewOf(e)
	kept = limit > 0 && b.push(e)
	b.skew = e.skew
	if id == 0 {
		b.Renumbered()
	}
	return b.Head(), kept
}

// AddHole adds a hole, and returns its position.
func (b Buffer) AddHole() uint32 { return b.addHoles(entry{}) }

// addHoles adds entries that no standby has.
func (b Buffer) addHoles(entries ...entry) uint32 {
	for i := range entries {
		entries[i].skew = b.skew
	}
	defer b.Renumbered()
	return b.appendExtra(entries...)
}

// addSegment returns the position from which a client reads the entries, and then whatever is appended later.
// Clients see the same number before and after the segment, so the standby's position stays valid.
func (b Buffer) addSegment(entries []entry) uint32 {
	if len(entries) == 0 {
		return b.pos
	}
	// Some entries come from this buffer, which may drop them to make space.
	b.shard.pool.retain(entries)
	defer b.shard.pool.release(entries)
	all := append([]entry{{id: uint64(len(entries))}}, entries...)
	if b.Head().Number() == 0 || !b.shard.pool.inFleet.Load() { // no frame can have the number 0
		return b.addHoles(all...)
	}
	skew := b.skew - uint32(len(all))
	for i := len(all) - 1; i >= 0; i-- {
		all[i].skew = skew
		skew -= b.shard.pool.skewOf(all[i])
	}
	return b.appendExtra(all...)
}

// appendExtra returns the position of the first entry. Holes and segments have their own limit, so that
// they rarely displace messages.
func (b Buffer) appendExtra(entries ...entry) uint32 {
	n := uint32(len(entries))
	b.reserve(n)
	limit := 4 * (b.shard.pool.config.MessagesMax.Get() + 2)
	for b.extra > 0 && int64(b.extra+n) > limit {
		b.dropOldest()
	}
	b.extra += n
	b.pushAll(entries)
	b.skew = entries[n-1].skew
	return b.pos - n + 1
}

// reserve takes the next n positions. The position 0 means none, so the numbering restarts instead of wrapping.
func (b Buffer) reserve(n uint32) {
	if b.pos+n < b.pos {
		b.Clear()
		b.pos, b.base = 0, 0
	}
	b.pos += n
}

func (b Buffer) pushAll(entries []entry) {
	for _, e := range entries {
		if !b.push(e) {
			return
		}
	}
}

// push links a new entry. If the shard is full, it clears the buffer, whose positions must stay consecutive.
func (b Buffer) push(e entry) bool {
	s := b.shard
	i := s.freeEntries.Take(len(s.entries), func(i uint32) *uint32 { return &s.entries[i].next })
	if i == 0 {
		b.Clear()
		return false
	}
	if e.msg != 0 {
		s.pool.config.Messages.Retain(e.msg, 1)
		s.pool.bytes.Add(s.pool.cost(e.msg))
	}
	s.entries[i] = entry{msg: e.msg, id: e.id, skew: e.skew}
	if b.count == 0 {
		b.head = i
		b.firstSkew = b.skew
	} else {
		s.entries[b.tail].next = i
	}
	b.tail = i
	b.count++
	b.touch()
	return true
}

// touch makes a buffer with entries the most recently used.
func (b Buffer) touch() {
	b.usedAt = b.shard.now()
	if b.shard.byUse.last != b.index {
		b.shard.byUse.remove(b.index)
		b.shard.byUse.pushBack(b.index)
	}
}

// dropOldest drops a message, a hole or a whole segment.
func (b Buffer) dropOldest() {
	oldest := &b.shard.entries[b.head]
	n := 1 + oldest.segmentLength()
	if oldest.msg == 0 {
		b.extra -= n
	}
	for range n {
		b.pop()
	}
}

func (b Buffer) pop() {
	s, i := b.shard, b.head
	e := &s.entries[i]
	if e.msg != 0 {
		s.pool.bytes.Add(-s.pool.cost(e.msg))
		s.pool.config.Messages.Release(e.msg)
	}
	b.head = e.next
	b.firstSkew = e.skew
	b.count--
	s.freeEntries.Give(i, &e.next)
	if b.count == 0 {
		b.tail = 0
		s.byUse.remove(b.index)
	}
}

// Clear drops all entries. The numbering continues.
func (b Buffer) Clear() {
	for b.count > 0 {
		b.pop()
	}
	b.extra = 0
}

// Delete frees the buffer. Later buffers start after its last position, so a client with an old position gets a gap.
func (b Buffer) Delete() {
	s := b.shard
	b.Clear()
	if isAfter(b.pos+1, s.start) {
		s.start = b.pos + 1
	}
	s.idle.remove(b.index)
	delete(s.incomplete, b.index)
	delete(s.dropped, b.index)
	delete(s.arrivals, b.index)
	delete(s.imported, b.index)
	b.owner = 0
	s.freeHeaders.Give(b.index, &b.head)
}
