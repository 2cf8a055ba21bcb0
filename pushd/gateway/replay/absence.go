package replay

// absence is the period in which a returning client may have missed a fan-out; see Activity.
type absence struct {
	closed bool   // the client's last connection is known to have closed
	since  uint32 // the start of the period
	polled uint64 // see header.polled

	receivedAt uint32  // see Buffer.receivedAt
	arrival    arrival // see Buffer.shorten

	remote bool   // the client was on another node
	sentAt uint32 // the last fan-out on that node
}

func (b Buffer) isIdle() bool { return b.shard.idle.contains(b.index) }

// Disconnect records that a connection has closed. After the user's last connection, the buffer is idle.
func (b Buffer) Disconnect(last bool) {
	switch {
	case !last:
		b.clientLeft(b.shard.now())
	case b.shard.pool.mirrors.Load():
		b.setIdle(b.idleAt)
	default:
		b.setIdle(b.shard.now())
	}
}

func (b Buffer) setIdle(since uint32) {
	b.idleAt = since
	b.shard.idle.remove(b.index)
	b.shard.idle.pushBack(b.index)
}

// clientLeft records that a client is disconnected although its user is connected.
func (b Buffer) clientLeft(at uint32) {
	if b.leftAt == 0 && !b.shard.pool.mirrors.Load() {
		b.leftAt = max(1, at)
	}
}

func (b Buffer) absence(closed bool) absence {
	a := absence{closed: closed, since: b.shard.now(), polled: b.polled}
	if b.leftAt != 0 {
		a.since = b.leftAt
	} else if closed {
		a.since = b.idleAt
	}
	return a
}

// endAbsence records that a client is connected again. A user's clients cannot be told apart, so if any of them has
// missed a fan-out, a hole gives a gap to all that are disconnected.
func (b Buffer) endAbsence(q *Resume, wasIdle bool) {
	activity := b.shard.pool.config.Activity
	total := activity.total.Load()
	login, ambiguous := arrival{b.pos, activity.now(), total}, b.leftAt != 0
	q.absence = b.absence(wasIdle)
	if q.Epoch {
		q.absence.receivedAt = b.receivedAt(q.After)
	}
	switch {
	case b.leftAt != 0 && activity.Missed(q, 0):
		b.AddHole()
		b.leftAt = 0
		b.polled = total
	case b.leftAt == 0 && wasIdle:
		b.polled = total
		b.dropHolesUpTo(q.After)
	}
	if q.Poll { // Polls are checked by number.
		return
	}
	if q.Epoch {
		b.shorten(&q.absence, q.After)
	}
	if wasIdle && ambiguous {
		b.noteArrival(login, q)
	}
}

// dropHolesUpTo frees the holes and segments that the user's only client has passed.
func (b Buffer) dropHolesUpTo(pos uint32) {
	const tolerated = 2 // so few holes are not worth the messages before them
	if isAfter(pos, b.pos) {
		return
	}
	for b.count > 0 {
		oldest := &b.shard.entries[b.head]
		if !isAfter(pos, b.First()+oldest.segmentLength()) || oldest.msg != 0 && b.extra <= tolerated {
			return
		}
		b.dropOldest()
	}
}

// HasAbsentClient reports whether a connected user may have a further client that is disconnected.
func (b Buffer) HasAbsentClient() bool { return b.leftAt != 0 }

// SetPolled records that the user's only client has had the fan-outs up to a number from Activity.Settled.
func (b Buffer) SetPolled(number uint64) { b.polled = number }

// NoteDrops records how many messages the queue of a leaving client has dropped. The next resume reports the number.
func (b Buffer) NoteDrops(n uint32) { b.shard.dropped[b.index] = n }

// MarkIncomplete records that a client gets positions although it may not be in the groups that its user follows.
// The mark moves with the buffer to the next process.
func (b Buffer) MarkIncomplete() { b.shard.incomplete[b.index] = true }

func (b Buffer) isIncomplete() bool { return b.shard.incomplete[b.index] }

// Complete removes the mark once the follows are known. If the followed groups may have had messages, a hole takes
// its place. The result is the position of that hole, or 0.
func (b Buffer) Complete(missed bool) (hole uint32) {
	marked := b.isIncomplete()
	delete(b.shard.incomplete, b.index)
	if !marked || !missed {
		return 0
	}
	return b.AddHole()
}
