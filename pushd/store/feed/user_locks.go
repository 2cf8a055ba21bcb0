package feed

import (
	"context"
	"sync"
)

// userLocks has one lock for each user. The zero value is ready for use.
type userLocks struct {
	held sync.Map // by user, a channel that is closed at the release
}

// lock waits for a user's lock until ctx is done.
func (l *userLocks) lock(ctx context.Context, user string) (unlock func(), err error) {
	released := make(chan struct{})
	for {
		other, taken := l.held.LoadOrStore(user, released)
		if !taken {
			return func() {
				l.held.Delete(user)
				close(released)
			}, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-other.(chan struct{}):
		}
	}
}
