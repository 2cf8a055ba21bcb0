package shards

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// Keeps reports whether the fleet has a store, even if it is unavailable.
func (s *Store) Keeps() bool { return s.Layout().Len() > 1 || s.Main().Keeps() }

// Alone is that of the main shard.
func (s *Store) Alone() bool { return s.Layout().Len() == 1 && s.Main().Alone() }

// Last is that of the main shard; Layout has the others.
func (s *Store) Last() uint64 { return s.Main().Last() }

// TicketKeys are those of the main shard.
func (s *Store) TicketKeys() []string { return s.Main().TicketKeys() }

// Paused is that of the main shard.
func (s *Store) Paused() bool { return s.Main().Paused() }

// Began is that of the main shard.
func (s *Store) Began() uint64 { return s.Main().Began() }

// Follows implements store.Reader.
func (s *Store) Follows(user string) []string { return s.Layout().of(user).Follows(user) }

// FollowsKnown implements store.Reader.
func (s *Store) FollowsKnown(user string) bool { return s.Layout().of(user).FollowsKnown(user) }

// Ack implements store.Reader. It drops a position of another shard.
func (s *Store) Ack(user string, seq uint64) {
	if l := s.Layout(); l.Len() == 1 || l.ShardOf(user) == store.ShardOf(seq) {
		l.of(user).Ack(user, seq)
	}
}

// Admit implements store.Reader.
func (s *Store) Admit(a store.Admission) bool { return s.Layout().of(a.User).Admit(a) }

// SetMember is admissions.Table.SetMember.
func (s *Store) SetMember(ctx context.Context, user, group string, in bool) error {
	return s.Layout().of(user).SetMember(ctx, user, group, in)
}

// ConfirmAck is acks.Table.ConfirmAck. A position of another shard covers none of the user's messages, so there is
// nothing to wait for.
func (s *Store) ConfirmAck(user string, seq uint64, done func(error)) {
	l := s.Layout()
	if l.Len() > 1 && l.ShardOf(user) != store.ShardOf(seq) {
		done(nil)
		return
	}
	l.of(user).ConfirmAck(user, seq, done)
}

// Read implements store.Reader. It is false for a user who is no longer in a.Shard.
func (s *Store) Read(a store.Ask) bool {
	l := s.Layout()
	if l.Len() == 1 {
		return l.shards[0].Read(a)
	}
	if a.All == nil && l.ShardOf(a.To) != a.Shard {
		return false
	}
	// A shard translates the positions of the main shard, from which its names have come, and no others.
	if from := store.ShardOf(cmp.Or(a.After, a.Came)); from != 0 && from != a.Shard {
		go a.Got(&store.Batch{Rewound: true, Restored: true}) // does not wait
		return true
	}
	if a.All != nil {
		groups := l.split(a.All)
		a.All, groups[a.Shard] = append([]string{}, groups[a.Shard]...), nil
		if a.First && slices.ContainsFunc(groups[:], func(names []string) bool { return names != nil }) {
			got := a.Got
			a.Got = func(b *store.Batch) {
				go func() { // ends within elsewhereMax
					b.Missed = b.Missed || b.Err == nil && l.mayHaveMessages(&groups)
					got(b)
				}()
			}
		}
	}
	return l.shards[a.Shard].Read(a)
}

// elsewhereMax limits how long other shards delay the messages of a connection's own shard.
const elsewhereMax = 500 * time.Millisecond

// mayHaveMessages is false only if the shards confirm that they hold no message to any of the groups. A
// position says nothing about other shards, so a client may have missed any message there.
func (l *Layout) mayHaveMessages(groups *[store.ShardCount][]string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), elsewhereMax)
	defer cancel()
	for i, one := range l.shards {
		if groups[i] != nil {
			if got, err := one.Look(ctx, store.Ask{All: groups[i]}); err != nil || got.More || got.Waiting > 0 {
				return true
			}
		}
	}
	return false
}

// Look is backlog.Reader.Look for one user or group.
func (s *Store) Look(ctx context.Context, a store.Ask) (*store.Batch, error) {
	return s.Layout().of(a.To).Look(ctx, a)
}

// Prepares reports whether the node is a gateway of some shard.
func (s *Store) Prepares() bool { return s.Layout().Counts() && s.Keeps() }

// Prepare is feed.Receivers.Prepare. It waits only for the shards of the names.
func (s *Store) Prepare(users, groups []string, ready func()) (waits bool) {
	l := s.Layout()
	if len(l.moved) == 0 {
		return l.shards[0].Prepare(users, groups, ready)
	}
	var left atomic.Int32
	left.Store(1)
	done := func() {
		if left.Add(-1) == 0 {
			ready()
		}
	}
	usersOf, groupsOf := l.split(users), l.split(groups)
	for i, one := range l.shards {
		if left.Add(1); usersOf[i] == nil && groupsOf[i] == nil || !one.Prepare(usersOf[i], groupsOf[i], done) {
			left.Add(-1)
		}
	}
	return left.Add(-1) > 0
}
