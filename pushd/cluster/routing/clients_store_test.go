package routing_test

import (
	"context"
	"math"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/digest"
	"github.com/pushfleet/pushfleet/pushd/store/storetest"
)

// messagesMax is the number of messages that the store keeps of each user and group.
const messagesMax = 8

// modelStore is a store that never fails. Like JetStream, it keeps no trace of a deleted message: a read sees only
// the position of the oldest message, and the real digest.
type modelStore struct {
	*storetest.Memory
	messages []store.Message
	keys     map[string]uint64
	byName   map[uint64][]uint64 // the positions that are not deleted
	digest   digest.Digest
}

func newStore() *modelStore {
	s := &modelStore{keys: map[string]uint64{}, byName: map[uint64][]uint64{}}
	s.Memory = storetest.NewMemory(store.Events{Arrived: s.add, Settled: func(uint32, store.WriteResult) {}}, messagesMax)
	s.digest.Reset(s.Last())
	return s
}

// keyOf numbers the names, so that no two share an entry of the digest.
func (s *modelStore) keyOf(name string) uint64 {
	if s.keys[name] == 0 {
		s.keys[name] = uint64(1 + len(s.keys))
	}
	return s.keys[name]
}

func (s *modelStore) add(m *store.Message) {
	key := s.keyOf(string(m.To))
	kept := append(s.byName[key], m.Seq)
	s.byName[key] = kept[max(0, len(kept)-messagesMax):]
	s.messages = append(s.messages, *m)
	s.digest.Add(key, m.Seq, s.oldest())
}

func (s *modelStore) oldest() uint64 {
	oldest := uint64(math.MaxUint64)
	for _, kept := range s.byName {
		oldest = min(oldest, kept[0])
	}
	return min(oldest, s.Last()+1)
}

func (s *modelStore) follow(user, group string) {
	must(s.Follow(context.Background(), user, []string{group}, true))
}

func (s *modelStore) answer(a store.Ask) *store.Batch {
	got := s.Answer(a)
	names := a.All
	if names == nil {
		names = []string{a.To}
	}
	for _, name := range names {
		got.Missed = got.Missed || got.From > 0 && s.digest.MayHaveLost(s.keyOf(name), got.From, s.oldest())
	}
	return got
}

// inbox is a node's access to the store, which is behind by some milliseconds, or cut off. It implements conn.Inbox.
type inbox struct {
	*modelStore
	g           *gateway
	began, last uint64
}

func (s *modelStore) open(g *gateway) *inbox {
	return &inbox{modelStore: s, g: g, began: s.Last(), last: s.Last()}
}

func (in *inbox) Keeps() bool                          { return true }
func (in *inbox) Alone() bool                          { return false }
func (in *inbox) Prepares() bool                       { return false }
func (in *inbox) Prepare(_, _ []string, _ func()) bool { return false }
func (in *inbox) Last() uint64                         { return in.last }
func (in *inbox) Began() uint64                        { return in.began }

func (in *inbox) ConfirmAck(user string, seq uint64, done func(error)) {
	in.Ack(user, seq)
	done(nil)
}

// catchUp passes the new messages to the node.
func (in *inbox) catchUp() {
	for in.last < in.modelStore.Last() && in.g.process.ReachesStore() {
		in.g.broker.Arrived(&in.messages[in.last-in.modelStore.Began()])
		in.last++
	}
}

func (in *inbox) Read(a store.Ask) bool {
	in.g.after(in.g.w.upTo(30*time.Millisecond), func() {
		if !in.g.process.ReachesStore() {
			a.Got(&store.Batch{Err: store.ErrUnavailable})
			return
		}
		in.catchUp()
		a.Got(in.answer(a))
	})
	return true
}
