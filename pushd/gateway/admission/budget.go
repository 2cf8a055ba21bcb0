package admission

import "time"

// budget is an account of CPU time. Once it is overdrawn, it stays closed until it is nearly full again. Logins therefore
// run in batches, which share their wake-ups and their messages to other nodes and the store.
type budget struct {
	balance    time.Duration
	refilledAt int64
	closed     bool
}

// refill adds a share of the time that has passed, within the bounds of the balance. It returns the time until the budget
// opens, or 0 if it is open.
func (b *budget) refill(now int64, share float64, least, most time.Duration) time.Duration {
	balance := float64(b.balance) + share*float64(now-b.refilledAt)
	b.balance, b.refilledAt = time.Duration(max(float64(least), min(balance, float64(most)))), now
	opensAt := most * 3 / 4
	if b.closed = b.balance < 0 || b.closed && b.balance < opensAt; !b.closed {
		return 0
	}
	return 1 + time.Duration(float64(opensAt-b.balance)/share)
}
