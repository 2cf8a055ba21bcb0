package admission

import "time"

// Queue is the logins of one kind that wait on a loop, by the slots of their connections.
type Queue struct {
	// Serve begins a login, and Refuse ends it. Both get a login that has left the queue.
	Serve, Refuse func(slot uint32)
	// Blocked reports whether a limit of this kind holds its logins back. Its end must wake the loop. It may be nil.
	Blocked func() bool
	// Cost is the CPU time that a login takes outside the loop.
	Cost time.Duration

	entries []entry          // oldest first, including those that have left
	members map[uint32]entry // by slot
	tickets uint32
}

type entry struct {
	slot   uint32
	ticket uint32 // tells the entries of a slot apart
	since  int64
}

// Len returns the number of waiting logins.
func (q *Queue) Len() int { return len(q.members) }

// Has reports whether a connection waits.
func (q *Queue) Has(slot uint32) bool {
	_, waits := q.members[slot]
	return waits
}

// Push adds a login, which must not be waiting.
func (q *Queue) Push(slot uint32, now int64) {
	if q.Len() == 0 {
		q.entries, q.members = nil, map[uint32]entry{} // frees the memory of a storm
	}
	q.tickets++
	e := entry{slot, q.tickets, now}
	q.entries = append(q.entries, e)
	q.members[slot] = e
}

func (q *Queue) blocked() bool { return q.Blocked != nil && q.Blocked() }

// peek returns the oldest or the newest login. The queue must not be empty.
func (q *Queue) peek(newest bool) entry {
	for {
		e, rest := q.entries[0], q.entries[1:]
		if newest {
			last := len(q.entries) - 1
			e, rest = q.entries[last], q.entries[:last]
		}
		if q.members[e.slot] == e {
			return e
		}
		q.entries = rest
	}
}

func (q *Queue) pop(newest bool) (slot uint32) {
	slot = q.peek(newest).slot
	delete(q.members, slot)
	return slot
}

func (q *Queue) remove(slot uint32) (since int64, waited bool) {
	e, waited := q.members[slot]
	delete(q.members, slot)
	return e.since, waited
}
