// Package brokertest provides a broker with fake event loops, for tests of the broker and its APIs.
package brokertest

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
	"github.com/pushfleet/pushfleet/pushd/message/receipt"
	"github.com/pushfleet/pushfleet/pushd/meter/history"
)

// Loops takes items and, unless it holds them, settles them at once.
type Loops struct {
	n        int
	msgs     *slab.Messages
	Receipts *receipt.Table

	mu    sync.Mutex
	room  int // items that fit; negative: any number
	ended bool
	Hold  bool
	Quiet bool // keep no record
	Held  []reactor.Item
	Got   []string // "handle tail" of each item
	Items []reactor.Item
	Metas []slab.Meta // of their messages, which may have been freed since
	Posts int         // calls of Post
}

// Count implements broker.Loops.
func (l *Loops) Count() int { return l.n }

// Post implements broker.Loops.
func (l *Loops) Post(loop int, items []reactor.Item) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Posts++
	if l.room >= 0 && len(items) > l.room {
		items = items[:l.room]
	}
	if l.room >= 0 {
		l.room -= len(items)
	}
	for i := range items {
		it := items[i]
		if !l.Quiet {
			l.Got = append(l.Got, it.H.String()+" "+string(l.msgs.Tail(it.Msg)))
			l.Items, l.Metas = append(l.Items, it), append(l.Metas, *l.msgs.Meta(it.Msg))
		}
		if l.Hold {
			l.Held = append(l.Held, it)
		} else {
			l.settle(it)
		}
	}
	return len(items)
}

// Queue implements broker.Loops.
func (l *Loops) Queue(loop int, items []reactor.Item) int { return l.Post(loop, items) }

// Flush implements broker.Loops.
func (l *Loops) Flush(int) {}

// Ended implements broker.Loops.
func (l *Loops) Ended(int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ended
}

// End makes the loops refuse all further items, like those of a node that stops.
func (l *Loops) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.room, l.ended = 0, true
}

func (l *Loops) settle(it reactor.Item) {
	if it.Kind == reactor.KindSend {
		l.Receipts.Settle(it.Receipt, push.DropNone, 1)
	} else {
		l.Receipts.Count(it.Receipt, push.DropNone, 5) // connections of each loop
		l.Receipts.Finish(it.Receipt, 1)
	}
	l.msgs.Heard(it.Msg)
	l.msgs.Release(it.Msg)
}

// SetRoom limits the number of further items that the loops take; a negative number means no limit.
func (l *Loops) SetRoom(room int) {
	l.mu.Lock()
	l.room = room
	l.mu.Unlock()
}

// ReleaseHeld settles the held items, and holds no more.
func (l *Loops) ReleaseHeld() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Hold = false
	for _, it := range l.Held {
		l.settle(it)
	}
	l.Held = nil
}

// Seen returns a copy of Got.
func (l *Loops) Seen() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.Got...)
}

// Sessions knows every connection of loop 0.
type Sessions struct{}

// Kick implements broker.Sessions.
func (s *Sessions) Kick(h push.Handle, _ push.CloseReason) error {
	_, err := s.Describe(h)
	return err
}

// Revoke finds no connection in the group that connections cannot join.
func (s *Sessions) Revoke(h push.Handle, e revocation.Entry) error {
	if e.Subject == "full" {
		return broker.ErrGone
	}
	return s.Kick(h, push.CloseKicked)
}

// Move knows one group that connections cannot join.
func (s *Sessions) Move(h push.Handle, group string, in bool) (refused, err error) {
	if _, err = s.Describe(h); err == nil && group == "full" {
		refused = errors.New("too many groups")
	}
	return refused, err
}

// Members knows the groups g and busy.
func (s *Sessions) Members(_ context.Context, group string) (map[string]int, error) {
	switch group {
	case "g":
		return map[string]int{"ann": 2, "bob": 1, "carl": 1}, nil
	case "busy":
		return nil, context.DeadlineExceeded
	}
	return nil, nil
}

// Describe succeeds on loop 0. The connections of loop 1 are gone, and other loops do not respond.
func (s *Sessions) Describe(h push.Handle) (pushdapi.UserConn, error) {
	switch h.Loop() {
	case 0:
		return pushdapi.UserConn{ConnRow: pushdapi.ConnRow{Conn: h.String(), Queued: 7}}, nil
	case 1:
		return pushdapi.UserConn{}, broker.ErrGone
	}
	return pushdapi.UserConn{}, context.DeadlineExceeded
}

// Rig is a broker with its fakes. Memory is the limit for messages in bytes.
type Rig struct {
	*broker.Broker
	FakeLoops    *Loops
	FakeSessions *Sessions
	Registry     *knob.Registry
	Memory       int64
}

// New returns a broker with two fake loops, after setting the knobs given as pairs of name and value. The user ann
// has a connection on each loop, bob has one, and carl has a resumable one. The test fails if it leaks a receipt
// or a message.
func New(t testing.TB, set ...string) *Rig {
	t.Helper()
	r := &Rig{Registry: knob.NewRegistry(), FakeSessions: &Sessions{}, Memory: 64 << 20}
	k, rk := broker.NewKnobs(r.Registry), router.NewKnobs(r.Registry)
	for i := 0; i < len(set); i += 2 {
		if _, err := r.Registry.Set(set[i], set[i+1], "test", ""); err != nil {
			t.Fatal(err)
		}
	}
	clock := reactor.NewClock()
	msgs, err := slab.NewMessages(64<<20, func() int64 { return r.Memory })
	if err != nil {
		t.Fatal(err)
	}
	rt, err := router.New(router.Config{UsersMax: 1 << 17, Loops: 2, Messages: msgs, Knobs: rk,
		Clock: func() uint32 { return reactor.MS(clock.Now()) }})
	if err != nil {
		t.Fatal(err)
	}
	tab := receipt.NewTable(64)
	r.FakeLoops = &Loops{n: 2, msgs: msgs, Receipts: tab, room: -1}
	past, err := history.New(history.Config{Clock: clock.Now})
	if err != nil {
		t.Fatal(err)
	}
	past.Resize(16 << 20)
	t.Cleanup(func() { past.Close() })
	r.Broker = broker.New(broker.Config{History: past, Loops: r.FakeLoops, Router: rt, Messages: msgs, Receipts: tab, Sessions: r.FakeSessions, Knobs: k, Clock: clock.Now})
	for i, u := range []string{"ann", "bob", "carl", "ann"} {
		var q *router.Resume
		if u == "carl" {
			q = &router.Resume{}
		}
		if _, err := rt.Login(u, push.MakeHandle(0, uint8(i/3), uint32(i), 1), 0, q); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		if err := r.Close(context.Background()); err != nil {
			t.Error(err)
		}
		if n := tab.Opened(); n != 0 {
			t.Errorf("%d receipts left open", n)
		}
		rt.Close()
		if n := msgs.Bytes(); n != 0 && len(r.FakeLoops.Held) == 0 {
			t.Errorf("%d bytes of message memory were not released", n)
		}
		msgs.Close()
	})
	return r
}

// Fleet implements broker.Fleet. It takes as many messages as it has room for.
type Fleet struct {
	Room   int
	Got    []routing.Message
	Shared *partition.Set
}

// SharedUsers implements broker.Fleet.
func (f *Fleet) SharedUsers() *partition.Set { return f.Shared }

func (*Fleet) Any() bool { return true }

func (*Fleet) Idle() bool { return true }

// StandbyOf implements broker.Fleet.
func (*Fleet) StandbyOf(string) string { return "" }

// CutOff implements broker.Fleet.
func (*Fleet) CutOff() bool { return false }

// ShortWindow implements broker.Fleet.
func (*Fleet) ShortWindow() time.Duration { return 0 }

func (*Fleet) Attend([]router.Arrival) bool { return true }

// SendOrders implements broker.Fleet.
func (*Fleet) SendOrders([]revocation.Entry, []string) {}

// NameOf implements broker.Fleet.
func (*Fleet) NameOf(group bool, name []byte) partition.Name { return partition.NameOf(group, name) }

func (f *Fleet) Publish(_ routing.Publisher, m []routing.Message) int {
	n := min(len(m), f.Room)
	f.Room -= n
	for i := range m[:n] {
		p := m[i]
		p.Body = slices.Clone(p.Body)
		f.Got = append(f.Got, p)
	}
	return n
}

func (*Fleet) Announce(_, _ []string, _ func(bool)) bool { return false }
