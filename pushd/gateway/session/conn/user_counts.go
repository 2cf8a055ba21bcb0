package conn

import (
	"sync"
)

// UserCounts is a multiset of users. It is safe for concurrent use, and its zero value is empty.
type UserCounts struct {
	mu     sync.Mutex
	counts map[string]int
}

// Add changes the count of a user by n.
func (u *UserCounts) Add(user string, n int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.counts == nil {
		u.counts = map[string]int{}
	}
	u.counts[user] += n
	if u.counts[user] == 0 {
		delete(u.counts, user)
	}
}

// Has reports whether a user's count is positive.
func (u *UserCounts) Has(user string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.counts[user] > 0
}
