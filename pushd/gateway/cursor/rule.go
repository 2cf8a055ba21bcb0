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
