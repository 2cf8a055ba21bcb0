package storetest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// Open returns an empty store that is ready, and keeps limit messages for each user and group.
// The store must pass all messages and follows to the events.
type Open func(t *testing.T, events store.Events, limit int) store.Store

const (
	limit   = 80 // more than a batch holds
	timeout = 30 * time.Second
)

// Run checks the behavior that connections and publishers rely on.
func Run(t *testing.T, open Open) {
	for name, check := range map[string]func(*subject){
		"messages arrive in order":        checkOrder,
		"an ID is stored once":            checkDuplicates,
		"groups are read in one order":    checkGroups,
		"a long backlog comes in batches": checkBatches,
		"deleted messages are reported":   checkLimit,
		"a read starts after the ack":     checkAcks,
		"a position past the end":         checkPastEnd,
		"follows":                         checkFollows,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &subject{T: t, outcomes: make(chan store.WriteResult, 1)}
			s.store = open(t, store.Events{
				Settled:  func(_ uint32, o store.WriteResult) { s.outcomes <- o },
				Arrived:  func(m *store.Message) { s.note(fmt.Sprintf("%v %s %s %d %d", m.Group, m.To, m.Data, m.Until, m.Stamp)) },
				Followed: func(c store.FollowChange) { s.note(fmt.Sprint(c.User, c.In, c.Out)) },
			}, limit)
			check(s)
		})
	}
}

// subject is the store under test, with the events that it has reported.
type subject struct {
	*testing.T
	store    store.Store
	outcomes chan store.WriteResult

	mu     sync.Mutex
	events []string
}

func (s *subject) note(event string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, event)
}

func (s *subject) await(what string, done func() bool) {
	s.Helper()
	testwait.For(timeout).Until(s, what, done)
}

func (s *subject) expectEvents(want ...string) {
	s.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.events, want) {
		s.Errorf("events %q, want %q", s.events, want)
	}
}

// write stores a message and waits until the node has passed it.
func (s *subject) write(w store.Write) store.WriteResult {
	s.Helper()
	s.await("the store to take a write", func() bool { return s.store.Write(&w) })
	o := <-s.outcomes
	if o.Err != nil {
		s.Fatal(o.Err)
	}
	s.await("the message to arrive", func() bool { return s.store.Last() >= o.Seq })
	return o
}

func (s *subject) send(group bool, to, data string) uint64 {
	s.Helper()
	return s.write(store.Write{Group: group, To: []byte(to), Data: []byte(data)}).Seq
}

func (s *subject) read(a store.Ask) *store.Batch {
	s.Helper()
	got := make(chan *store.Batch, 1)
	a.Got = func(b *store.Batch) { got <- b }
	s.await("the store to take a read", func() bool { return s.store.Read(a) })
	b := <-got
	if b.Err != nil {
		s.Fatal(b.Err)
	}
	return b
}

// expect reads batches until there are no more.
func (s *subject) expect(a store.Ask, missed bool, want ...string) {
	s.Helper()
	var texts []string
	for first := true; ; first = false {
		b := s.read(a)
		if b.Missed != (first && missed) {
			s.Errorf("reading after position %d returned the wrong value for Missed: %v", a.After, b.Missed)
		}
		for _, m := range b.Messages {
			texts, a.After, a.Floor = append(texts, string(m.Data)), m.Seq, false
		}
		if b.More {
			continue
		}
		if !slices.Equal(texts, want) || b.Upto != s.store.Last() {
			s.Errorf("read messages %q up to position %d, expected %q up to position %d", texts, b.Upto, want, s.store.Last())
		}
		return
	}
}

func checkOrder(s *subject) {
	first := s.send(false, "a.b *", "1")
	s.write(store.Write{Group: true, To: []byte("a.b *"), Data: []byte("2"), Until: 7, Stamp: 1 << 63})
	s.send(false, "a.b *", "3")
	s.expectEvents("false a.b * 1 0 0", "true a.b * 2 7 9223372036854775808", "false a.b * 3 0 0")
	if began := s.store.Began(); began >= first || began <= store.CameFirst {
		s.Errorf("the store's start position %d is not valid for its first message at position %d", began, first)
	}
	s.expect(store.Ask{To: "a.b *"}, false, "1", "3")
	s.expect(store.Ask{To: "a.b *", After: first}, false, "3")
	s.expect(store.Ask{To: "a.b *", Group: true}, false, "2")
	s.expect(store.Ask{To: "nobody"}, false)
}

func checkDuplicates(s *subject) {
	write := func(to, data string) store.WriteResult {
		return s.write(store.Write{To: []byte(to), ID: []byte("id"), Data: []byte(data)})
	}
	first, again, other := write("a", "1"), write("a", "2"), write("b", "3")
	if first.Duplicate || !again.Duplicate || again.Seq != first.Seq || other.Duplicate {
		s.Errorf("outcomes %+v, %+v, %+v", first, again, other)
	}
	group := s.write(store.Write{Group: true, To: []byte("a"), ID: []byte("id"), Data: []byte("4")})
	if group.Duplicate {
		s.Errorf("a group shares its IDs with the user of the same name")
	}
	s.expectEvents("false a 1 0 0", "false b 3 0 0", "true a 4 0 0")
}

func checkGroups(s *subject) {
	for i, group := range []string{"a", "b", "other", "a"} {
		s.send(true, group, fmt.Sprint(i))
	}
	s.send(false, "a", "to a user")
	s.expect(store.Ask{All: []string{"b", "a", "silent"}, After: s.store.Began()}, false, "0", "1", "3")
}

func (s *subject) fill(n int) (texts []string) {
	for i := range n {
		texts = append(texts, fmt.Sprint(i))
		s.send(false, "u", texts[i])
	}
	return texts
}

func checkBatches(s *subject) {
	texts := s.fill(limit)
	if b := s.read(store.Ask{To: "u"}); !b.More || b.Waiting != limit {
		s.Errorf("the first batch has %d of %d messages", len(b.Messages), b.Waiting)
	}
	s.expect(store.Ask{To: "u"}, false, texts...)
}

func checkLimit(s *subject) {
	texts := s.fill(limit + 3)
	s.expect(store.Ask{To: "u", After: s.store.Began()}, true, texts[3:]...)
}

func checkAcks(s *subject) {
	first, second := s.send(false, "u", "1"), s.send(false, "u", "2")
	s.send(false, "u", "3")
	s.expect(store.Ask{To: "u", Floor: true, Look: true}, false, "1", "2", "3")
	s.store.Ack("u", second)
	for _, c := range []struct {
		ask    store.Ask
		missed bool
		want   []string
	}{
		{store.Ask{}, false, []string{"3"}},
		{store.Ask{After: first}, false, []string{"2", "3"}},
		{store.Ask{Came: first}, false, []string{"2", "3"}},
		{store.Ask{Came: store.CameFirst}, false, []string{"1", "2", "3"}},
		{store.Ask{Came: store.CameOnce}, true, []string{"3"}},
	} {
		c.ask.To, c.ask.Floor, c.ask.Look = "u", true, true
		s.await("the acknowledgement", func() bool { return s.read(store.Ask{To: "u", Floor: true, Look: true}).From == second })
		s.expect(c.ask, c.missed, c.want...)
	}
}

func checkPastEnd(s *subject) {
	seq := s.send(false, "u", "1")
	if b := s.read(store.Ask{To: "u", After: seq + 1}); !b.Rewound || b.From != s.store.Began() {
		s.Errorf("got the batch %+v, expected a rewind to position %d", b, s.store.Began())
	}
}

func checkFollows(s *subject) {
	follow := func(group string, in bool, want ...string) {
		s.Helper()
		got, err := s.store.Follow(s.Context(), "u", []string{group}, in)
		listed, listErr := s.store.Following(s.Context(), "u")
		if err != nil || listErr != nil || !slices.Equal(got, want) || !slices.Equal(listed, want) || !slices.Equal(s.store.Follows("u"), want) {
			s.Fatalf("follows %q, %v; listed as %q, %v; want %q", got, err, listed, listErr, want)
		}
	}
	s.await("the follows", func() bool { return s.store.FollowsKnown("u") })
	s.send(true, "a", "before")
	follow("a", true, "a")
	follow("a", true, "a")
	follow("b", true, "a", "b")
	follow("b", false, "a")
	s.send(true, "a", "after")
	s.expectEvents("true a before 0 0", "u[a] []", "u[b] []", "u[] [b]", "true a after 0 0")
	s.expect(store.Ask{To: store.GroupsOf("u"), All: []string{"a"}, Floor: true}, false, "after")
	for i := range store.FollowsMax {
		if _, err := s.store.Follow(s.Context(), "u", []string{fmt.Sprint(i)}, true); (i == store.FollowsMax-1) != errors.Is(err, store.ErrFollows) {
			s.Fatalf("group %d: %v", i+2, err)
		}
	}
}
