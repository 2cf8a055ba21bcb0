package cursor

// These two functions are the rule for every kind of subscription: a user's replay buffer, a group's
// log and the store. Distances are counted in messages of the subscription.

// Live decides on a new message that lies distance messages after the position. held tells that the
// connection cannot take it now, for example because it is still reading older messages.
//
//   - None: the subscription has the message already.
//   - Deliver: it is the next one.
//   - Fetch: read from the position instead, so that the position never skips a message.
func Live(distance int64, held bool) Action {
	switch {
	case distance <= 0:
		return None
	case distance > 1 || held:
		return Fetch
	}
	return Deliver
}

// Replay decides on a read from a position that lies distance messages after the start of what the
// buffer still holds: Deliver, or Gap and then deliver.
func Replay(distance int64) Action {
	if distance < 0 {
		return Gap
	}
	return Deliver
}

// Step returns by how much a message advances a position that is a sum. Marks are consecutive numbers, so they are
// mixed (MurmurHash3's finalizer).
func Step(mark uint64) uint64 {
	mark = (mark ^ mark>>33) * 0xff51afd7ed558ccd
	mark = (mark ^ mark>>33) * 0xc4ceb9fe1a85ec53
	return mark ^ mark>>33
}
