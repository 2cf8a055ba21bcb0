package shards

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Patience is the timeout of a write.
func (s *Store) Patience() time.Duration { return s.Main().Patience() }

// Write implements store.Writer. It is false while the name's prefix is being moved.
func (s *Store) Write(w *store.Write) bool {
	s.writing.RLock()
	defer s.writing.RUnlock()
	l := s.Layout()
	return (l.moving == "" || !hasPrefix(w.To, l.moving)) && l.shards[rule(l, w.To).to].Write(w)
}

// Follow implements store.Writer. It waits while the prefix of the user or group is being moved, and
// refuses to add a group of another shard with store.ErrOtherShard.
func (s *Store) Follow(ctx context.Context, user string, groups []string, in bool) ([]string, error) {
	for end := time.Now().Add(s.Patience()); ctx.Err() == nil && time.Now().Before(end); time.Sleep(pollEvery) {
		done, l := s.follows.begin(), s.Layout()
		switch {
		case l.holds(user) || slices.ContainsFunc(groups, l.holds):
			done()
		case in && slices.ContainsFunc(groups, func(group string) bool { return l.ShardOf(group) != l.ShardOf(user) }):
			done()
			return nil, store.ErrOtherShard
		default:
			defer done()
			return l.of(user).Follow(ctx, user, groups, in)
		}
	}
	return nil, store.ErrUnavailable
}

// Following implements store.Writer.
func (s *Store) Following(ctx context.Context, user string) ([]string, error) {
	return s.Layout().of(user).Following(ctx, user)
}

// Spread is inbox.Feed.Spread.
func (s *Store) Spread(ctx context.Context, user string) bool {
	return s.Layout().of(user).Spread(ctx, user)
}

const pollEvery = 10 * time.Millisecond

// followsUnderWay lets a move wait for the changes of follows that began before it, but not for later ones.
type followsUnderWay struct {
	mu   sync.Mutex
	open map[chan struct{}]bool
}

func (f *followsUnderWay) begin() (done func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open == nil {
		f.open = map[chan struct{}]bool{}
	}
	ended := make(chan struct{})
	f.open[ended] = true
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.open, ended)
		close(ended)
	}
}

func (f *followsUnderWay) await(ctx context.Context) {
	f.mu.Lock()
	open := maps.Clone(f.open)
	f.mu.Unlock()
	for ended := range open {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}
