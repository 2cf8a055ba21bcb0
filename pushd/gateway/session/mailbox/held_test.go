package mailbox_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/sessiontest"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// awayInbox is one whose store does not answer until it is back.
type awayInbox struct {
	sessiontest.StoreNode
	mu    sync.Mutex
	back  bool
	asked map[string]int
}

func (a *awayInbox) Keeps() bool { return true }

func (a *awayInbox) Ack(string, uint64) {}

func (a *awayInbox) Last() uint64 { return 7 }

func (a *awayInbox) Follows(string) []string { return nil }

func (a *awayInbox) FollowsKnown(string) bool { return true }

func (a *awayInbox) Alone() bool { return false }

func (a *awayInbox) Began() uint64 { return 7 }

func (a *awayInbox) Read(q store.Ask) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asked[q.To]++
	got := &store.Batch{Upto: 7}
	if !a.back {
		got.Err = store.ErrUnavailable
	}
	go q.Got(got)
	return true
}

func (a *awayInbox) questions() (all int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range a.asked {
		all += n
	}
	return all
}

// While the store is away one connection tries, however many wait for it, and all are
// served once it is back.
func TestOneTriesForAll(t *testing.T) {
	in := &awayInbox{asked: map[string]int{}}
	r := sessiontest.StartWith(t, false, func(s *conn.Shared) { s.Store.Inbox = in })
	const conns = 300
	for i := range conns {
		r.WS(fmt.Sprint("user=u", i))
	}
	var ticks, before int
	r.Do(func() { before = in.questions() })
	for ticks = range 30 {
		r.Do(func() { r.Positions.Stored().RetryNow(); r.Positions.Tick() }) // the time has come
	}
	if n := in.questions() - before; n > 2*(ticks+1) {
		t.Errorf("%d questions in %d tries", n, ticks+1)
	}
	in.mu.Lock()
	in.back = true
	in.mu.Unlock()
	r.Eventually("all have what is stored", func() bool {
		r.Positions.Stored().RetryNow()
		for slot := uint32(1); slot < r.Conns.High(); slot++ {
			if r.Positions.Stored().Unread(slot) {
				return false
			}
		}
		return true
	})
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.asked) != conns {
		t.Errorf("%d users have asked", len(in.asked))
	}
}
