//go:build integration

package backlog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/backlog"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func TestAcknowledgedMessagesAreNotSentAgain(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s)
	x.Store("alice", "", "1")
	second := x.Store("alice", "", "2")
	x.Store("alice", "", "3")
	x.Expect(x.Fetch("alice", -1), "1", "2", "3")
	x.Ack("alice", second.Seq)
	x.Ack("alice", second.Seq-1) // late, of another connection
	x.Expect(x.Fetch("alice", -1), "3")
	got, err := x.Backlog.Look(t.Context(), store.Ask{To: "alice", Floor: true, After: second.Seq - 1})
	if err != nil {
		t.Fatal(err)
	}
	x.Expect(got, "2", "3") // another connection has had the first only
	x.Close()
	s.Stop()
	s.Start()
	x = inboxtest.Open(t, s)
	x.Expect(x.Fetch("alice", -1), "3")
}

func TestMessageThatBlocksAResumingClientIsParked(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.tries_max", "3")
	for _, data := range []string{"good", "bad", "later"} {
		x.Store("alice", "", data)
	}
	now := time.Now()
	x.Backlog.SetClock(func() time.Time { return now })
	all := x.Fetch("alice", -1).Messages
	pause, device := backlog.ResumeInterval, uint32(1)
	f := func(gap bool, want ...string) {
		t.Helper()
		now = now.Add(pause)
		got := x.Backlog.Serve(t.Context(), store.Ask{To: "alice", After: all[0].Seq, First: true, Device: device})[0]
		x.Acks.Ack("alice", all[0].Seq) // as every reconnect does
		x.Expect(got, want...)
		if got.Missed != gap || (got.Parked > 0) != gap {
			t.Errorf("got the gap %t with %d parked, want %t", got.Missed, got.Parked, gap)
		}
	}
	for range 5 { // Tabs that resume from the same position, and handle the messages.
		f(false, "bad", "later")
		x.Acks.Ack("alice", all[2].Seq)
	}
	for range 3 {
		f(false, "bad", "later")
		x.Acks.FlushAcks(t.Context())
	}
	pause = 100 * time.Millisecond
	for range 12 { // Quick resumes are one attempt.
		f(false, "bad", "later")
	}
	pause = backlog.ResumeInterval
	device = 2 // Another device does not pay for the attempts of the first.
	f(false, "bad", "later")
	device = 1
	f(false, "bad", "later")
	f(true, "later")
	device = 2
	f(false, "bad", "later")
	if n := x.Figures().Parked; n != 1 {
		t.Errorf("%d messages count as parked, want 1", n)
	}
}

func TestUnacknowledgedMessagesAreParked(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.tries_max", "3")
	x.Store("alice", "", "1")
	x.Store("alice", "", "2")
	for range 3 {
		x.Expect(x.Fetch("alice", -1), "1", "2")
	}
	x.Store("alice", "", "3")
	f := func(gap bool) uint64 {
		t.Helper()
		got := x.Fetch("alice", -1)
		x.Expect(got, "3")
		if got.Missed != gap {
			t.Errorf("gap: %t, want %t", got.Missed, gap)
		}
		return got.From
	}
	f(true)
	x.Acks.Ack("alice", f(true))
	f(false)
	if n := x.Figures().Parked; n != 2 {
		t.Errorf("%d messages count as parked, want 2", n)
	}
	x.Expect(x.Fetch("alice", 0), "1", "2", "3") // who knows its position may have them
}

func TestTooManyForAUserAreAGap(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.messages_max", "3")
	for i := range 3 {
		x.Store("alice", "", fmt.Sprint(i))
	}
	if b := x.Fetch("alice", 0); b.Missed {
		t.Error("as many as may be are a gap")
	}
	x.Store("alice", "", "3")
	x.Store("alice", "", "4")
	b := x.Fetch("alice", 0)
	x.Expect(b, "2", "3", "4")
	if !b.Missed || x.Figures().Dropped == 0 {
		t.Errorf("missed messages are not told: %+v", b)
	}
	if b := x.Fetch("alice", int64(b.Messages[0].Seq)); b.Missed {
		t.Error("who has seen what was dropped is told of a gap")
	}
}

// An empty response would make the client ask for the same position forever.
func TestLargeMessageOverTheCountLimitIsSkipped(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.messages_max", "2")
	x.Store("alice", "", strings.Repeat("x", 600<<10))
	x.Store("alice", "", "1")
	x.Store("alice", "", "2")
	b := x.Fetch("alice", 0)
	x.Expect(b, "1", "2")
	if !b.Missed {
		t.Error("the skipped message has no gap")
	}
}

// Of too many bytes the newest are left, also where one answer does not hold all.
func TestTooMuchForAUserIsAGap(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.user_bytes_max", "1KiB")
	big := strings.Repeat("x", 300)
	for i := range 3 {
		x.Store("alice", "", fmt.Sprint(i, big))
	}
	if b := x.Fetch("alice", -1); b.Missed || len(b.Messages) != 3 {
		t.Errorf("as much as may be: %d messages, %+v", len(b.Messages), b)
	}
	x.Store("alice", "", "3"+big)
	b := x.Fetch("alice", -1)
	x.Expect(b, "1"+big, "2"+big, "3"+big)
	if why := x.Figures().DroppedBy; !b.Missed || why["bytes"] != 1 || why["messages"] != 0 {
		t.Errorf("what is too much is not told: %+v, %v", b, why)
	}
	for i := range 90 {
		x.Store("bob", "", fmt.Sprint(i, big[:20]))
	}
	if b := x.Fetch("bob", -1); !b.Missed || b.More || string(b.Messages[len(b.Messages)-1].Data) != "89"+big[:20] || len(b.Messages) != 1024/22 {
		t.Errorf("of many: %d messages, %+v", len(b.Messages), b.Missed)
	}
}

// A client comes before its node reaches the store, and another one acknowledges meanwhile.
func TestClientThatConnectsBeforeTheStoreOpens(t *testing.T) {
	s := inboxtest.NewServer(t)
	other := inboxtest.Open(t, s)
	other.Store("ann", "", "before")
	s.Since = time.Now()
	seq := other.Store("ann", "", "since").Seq
	x := inboxtest.Open(t, s)
	x.Ack("ann", seq)
	ask := func(came uint64) *store.Batch {
		got, err := x.Backlog.Look(t.Context(), store.Ask{To: "ann", Floor: true, Came: came})
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	x.Expect(ask(store.CameFirst), "since")
	x.Expect(ask(seq))
	if !ask(store.CameOnce).Missed {
		t.Error("who has left before the store came is told of no gap")
	}
}

// A node has read a message from one replica before the leader has written it.
func TestALeaderThatIsBehindSkipsNothing(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	had := x.Store("u", "", "one").Seq
	config := x.Client.Config
	config.Replicas = 3
	client, err := streams.New(config)
	if err != nil {
		t.Fatal(err)
	}
	r := backlog.New(client, x.Log, x.Acks, backlog.Config{Copy: x.Copy})
	if got := r.FetchUpto(t.Context(), "u", had, had+1); !got.More || got.Upto > had {
		t.Errorf("the response claims that nothing follows %d: %+v", had, got)
	}
	x.Store("u", "", "two")
	for user, want := range map[string][]string{"u": {"two"}, "other": nil} {
		got := r.FetchUpto(t.Context(), user, had, had+1)
		x.Expect(got, want...)
		if got.More {
			t.Errorf("once the message is written, %s gets %+v", user, got)
		}
	}
}
