package replay

// arrival is a login of a user who had no other connection, but may have a client that is away.
//
// A client with a later position has logged in since, and its login has checked all earlier fan-outs. Without this
// record, it could not be told from the client that is away, and would get a gap for the same fan-out at each resume.
//
//handover:list
type arrival struct {
	pos    uint32 // the newest position before the login
	at     uint32 // 0 if there is no arrival
	number uint64 // of the last fan-out before the login
}

// arrivalEvery is the time in ms after which an arrival is renewed although there was no further fan-out.
const arrivalEvery = 10_000

// covers reports whether a fan-out came before the login.
func (a arrival) covers(at uint32, number uint64) bool {
	return a.at != 0 && isAfter(a.at, at) && number <= a.number
}

// noteArrival records a login, and makes sure that its client gets a position that no earlier client has.
func (b Buffer) noteArrival(a arrival, q *Resume) {
	at, number := b.shard.pool.config.Activity.last(q.Groups, q.ResumesBroadcasts, b.idleAt, 0)
	previous := b.shard.arrivals[b.index]
	if at == 0 || previous.covers(at, number) && a.at-previous.at < arrivalEvery {
		return
	}
	b.shard.arrivals[b.index] = a
	if b.pos == a.pos {
		b.addHoles(entry{id: 1}, entry{}) // a segment, which all clients skip
	}
}

// shorten limits the absence of a client to the time since the last arrival before its position.
func (b Buffer) shorten(away *absence, pos uint32) {
	a, ok := b.shard.arrivals[b.index]
	if !ok || !isAfter(pos, a.pos) || isAfter(a.at, b.shard.now()) {
		return
	}
	away.arrival = a
	away.since = latest(away.since, a.at)
}
