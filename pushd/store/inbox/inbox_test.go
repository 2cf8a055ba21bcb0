package inbox

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/pushd/store"
)

func TestStoredMessagesComeBackInOrder(t *testing.T) {
	x := open(t, newStore(t))
	first := x.write("alice", "", "1")
	x.write("bob", "", "2")
	x.write("alice", "", "3")
	x.expect(x.read("alice", 0), "1", "3")
	x.expect(x.read("alice", int64(first.Seq)), "3")
	x.expect(x.read("carol", 0))
	last := x.write("a.b *>\x7fü", "", "odd name")
	x.expect(x.read("a.b *>\x7fü", 0), "odd name")
	x.wait("arrivals", func() bool { return x.Last() == last.Seq })
	want := `["alice 1" "bob 2" "alice 3" "a.b *>\x7fü odd name"]`
	if got := fmt.Sprintf("%q", x.arrived); got != want {
		t.Errorf("arrived %s\nwant    %s", got, want)
	}
	if b := x.read("alice", 0); b.Upto != last.Seq || b.More || b.Missed {
		t.Errorf("a whole answer says %+v", b)
	}
}

func TestAnIDIsStoredOncePerReceiver(t *testing.T) {
	x := open(t, newStore(t))
	first := x.write("alice", "order-9", "1")
	again := x.write("alice", "order-9", "1")
	other := x.write("bob", "order-9", "1")
	if !again.Duplicate || again.Seq != first.Seq || other.Duplicate || other.Err != nil {
		t.Errorf("first %+v, again %+v, to another %+v", first, again, other)
	}
	x.expect(x.read("alice", 0), "1")
}

func TestWhoAcknowledgesIsNotSentAgain(t *testing.T) {
	s := newStore(t)
	x := open(t, s)
	x.write("alice", "", "1")
	second := x.write("alice", "", "2")
	x.write("alice", "", "3")
	x.expect(x.read("alice", -1), "1", "2", "3")
	x.Ack("alice", second.Seq)
	x.Ack("alice", second.Seq-1) // late, of another connection
	x.expect(x.read("alice", -1), "3")
	got, err := x.Look(t.Context(), store.Ask{To: "alice", Floor: true, After: second.Seq - 1})
	if err != nil {
		t.Fatal(err)
	}
	x.expect(got, "2", "3") // another connection has had the first only
	x.Close()
	s.end()
	s.start()
	x = open(t, s)
	x.expect(x.read("alice", -1), "3")
}

func TestWhoNeverAcknowledgesIsParked(t *testing.T) {
	x := open(t, newStore(t), "inbox.tries_max", "3")
	x.write("alice", "", "1")
	x.write("alice", "", "2")
	for range 3 {
		x.expect(x.read("alice", -1), "1", "2")
	}
	x.write("alice", "", "3")
	x.expect(x.read("alice", -1), "3")
	x.expect(x.read("alice", -1), "3")
	if n := x.Figures().Parked; n != 2 {
		t.Errorf("%d messages count as parked, want 2", n)
	}
	x.expect(x.read("alice", 0), "1", "2", "3") // who knows its position may have them
}

func TestTooManyForAUserAreAGap(t *testing.T) {
	x := open(t, newStore(t), "inbox.messages_max", "3")
	for i := range 3 {
		x.write("alice", "", fmt.Sprint(i))
	}
	if b := x.read("alice", 0); b.Missed {
		t.Error("as many as may be are a gap")
	}
	x.write("alice", "", "3")
	x.write("alice", "", "4")
	b := x.read("alice", 0)
	x.expect(b, "2", "3", "4")
	if !b.Missed || x.Figures().Dropped == 0 {
		t.Errorf("missed messages are not told: %+v", b)
	}
	if b := x.read("alice", int64(b.Messages[0].Seq)); b.Missed {
		t.Error("who has seen what was dropped is told of a gap")
	}
}

// What was dropped under a bound stays a gap when that is raised, also for a node that starts later.
func TestRaisingTheBoundHidesNoGap(t *testing.T) {
	s := newStore(t)
	x := open(t, s, "inbox.messages_max", "3")
	for i := range 6 {
		x.write("alice", "", fmt.Sprint(i))
	}
	x.write("bob", "", "0")
	for _, knobs := range [][]string{{"inbox.messages_max", "10"}, {"inbox.messages_max", "20"}, {"inbox.messages_max", "20", "inbox.age_max", "1h"}} {
		x = open(t, s, knobs...)
		b := x.read("alice", 0)
		x.expect(b, "2", "3", "4", "5")
		if !b.Missed || x.read("bob", 0).Missed {
			t.Errorf("%v: only alice has missed something: %+v", knobs, b)
		}
	}
	last := x.Last()
	for i := range 6 {
		x.write("alice", "", fmt.Sprint(i))
	}
	if b := x.read("alice", int64(last)); b.Missed || len(b.Messages) != 6 {
		t.Errorf("under the new bound: %+v", b)
	}
}

// Of too many bytes the newest are left, also where one answer does not hold all.
func TestTooMuchForAUserIsAGap(t *testing.T) {
	x := open(t, newStore(t), "inbox.user_bytes_max", "1KiB")
	big := strings.Repeat("x", 300)
	for i := range 3 {
		x.write("alice", "", fmt.Sprint(i, big))
	}
	if b := x.read("alice", -1); b.Missed || len(b.Messages) != 3 {
		t.Errorf("as much as may be: %d messages, %+v", len(b.Messages), b)
	}
	x.write("alice", "", "3"+big)
	b := x.read("alice", -1)
	x.expect(b, "1"+big, "2"+big, "3"+big)
	if why := x.Figures().DroppedBy; !b.Missed || why["bytes"] != 1 || why["messages"] != 0 {
		t.Errorf("what is too much is not told: %+v, %v", b, why)
	}
	for i := range 90 {
		x.write("bob", "", fmt.Sprint(i, big[:20]))
	}
	if b := x.read("bob", -1); !b.Missed || b.More || string(b.Messages[len(b.Messages)-1].Data) != "89"+big[:20] || len(b.Messages) != 1024/22 {
		t.Errorf("of many: %d messages, %+v", len(b.Messages), b.Missed)
	}
}

func TestAStoreThatIsAwayRefuses(t *testing.T) {
	s := newStore(t)
	x := open(t, s, "inbox.timeout", "50ms")
	x.write("alice", "", "1")
	s.end()
	if o := x.write("alice", "", "2"); o.Err == nil {
		t.Errorf("stored without a store: %+v", o)
	}
	if b := x.read("alice", 0); b.Err == nil {
		t.Error("read without a store")
	}
	for i := range 3 * cap(x.writer.queue) { // bounded, and each is told
		if x.Write(&store.Write{To: []byte("alice"), Data: []byte("x"), Ticket: uint32(1e6 + i)}) {
			defer x.outcome(uint32(1e6 + i))
		}
	}
	x.wait("all to be told", func() bool { return x.writer.waiting() == 0 && x.writer.bytes.Load() == 0 })
}

// An answer is many messages of core NATS, any of which may be lost when a connection breaks.
func TestAnAnswerWithAHoleIsNone(t *testing.T) {
	x := open(t, newStore(t))
	x.write("alice", "", "1")
	x.write("alice", "", "2")
	for lost := range 2 {
		r, end, err := newReading(x.Inbox)
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		whole := r.replies
		r.replies = make(chan *nats.Msg, 3)
		go func(to chan *nats.Msg) {
			for i := range 3 {
				if m := <-whole; i != lost {
					to <- m
				}
			}
		}(r.replies)
		if _, err := r.fetch(subjectOf(false, []byte("alice")), 1, 10, 1000, func(*nats.Msg, uint64) {}); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("without message %d: %v", lost, err)
		}
	}
}

// A disk smaller than inbox.bytes_max is no reason to store nothing.
func TestSmallDisk(t *testing.T) {
	s := newStore(t)
	s.end()
	s.room = 200 << 20
	s.start()
	x := open(t, s)
	x.write("alice", "", "1")
	x.expect(x.read("alice", -1), "1")
}

// A client comes before its node reaches the store, and another one acknowledges meanwhile.
func TestWhoCameBeforeTheStore(t *testing.T) {
	s := newStore(t)
	other := open(t, s)
	other.write("ann", "", "before")
	s.since = time.Now()
	seq := other.write("ann", "", "since").Seq
	x := open(t, s)
	x.Ack("ann", seq)
	ask := func(came uint64) *store.Batch {
		got, err := x.Look(t.Context(), store.Ask{To: "ann", Floor: true, Came: came})
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	x.expect(ask(store.CameFirst), "since")
	x.expect(ask(seq))
	if !ask(store.CameOnce).Missed {
		t.Error("who has left before the store came is told of no gap")
	}
}

// A node has read a message from one replica before the leader has written it.
func TestALeaderThatIsBehindSkipsNothing(t *testing.T) {
	x := open(t, newStore(t))
	had := x.write("u", "", "one").Seq
	x.wait("its arrival", func() bool { return x.Last() == had })
	ahead, err := New(Config{Conn: x.Conn, Replicas: 3, Knobs: x.Knobs, From: had + 1})
	if err != nil {
		t.Fatal(err)
	}
	ahead.ready.Store(true)
	r, end, err := newReading(ahead)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	var got *store.Batch
	ask := store.Ask{To: "u", After: had, Got: func(b *store.Batch) { got = b }}
	if r.serve(ask, nil); !got.More || got.Upto > had {
		t.Errorf("nothing is said to be behind %d: %+v", had, got)
	}
	x.write("u", "", "two")
	if r.serve(ask, nil); got.More {
		t.Errorf("once it is written: %+v", got)
	}
	x.expect(got, "two")
}

func TestNoStreamIsMadeInAStoreThatMigrates(t *testing.T) {
	b, err := New(Config{Conn: newStore(t).connect(), Replicas: 1, Knobs: NewKnobs(knob.NewRegistry()), Outgrown: func() bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	err = b.open(t.Context())
	if made := <-b.js.StreamNames(t.Context()).Name(); !errors.Is(err, errOutgrown) || made != "" {
		t.Errorf("made %q: %v", made, err)
	}
}
