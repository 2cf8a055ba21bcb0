//go:build integration

package msglog_test

import (
	"context"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
)

func TestAnIDIsStoredOncePerReceiver(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	first := x.Store("alice", "order-9", "1")
	again := x.Store("alice", "order-9", "1")
	other := x.Store("bob", "order-9", "1")
	if !again.Duplicate || again.Seq != first.Seq || other.Duplicate || other.Err != nil {
		t.Errorf("first %+v, again %+v, to another %+v", first, again, other)
	}
	x.Expect(x.Fetch("alice", 0), "1")
}

func TestAStoreThatIsAwayRefuses(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.timeout", "50ms")
	x.Store("alice", "", "1")
	s.Stop()
	if o := x.Store("alice", "", "2"); o.Err == nil {
		t.Errorf("stored without a store: %+v", o)
	}
	if b := x.Fetch("alice", 0); b.Err == nil {
		t.Error("read without a store")
	}
	for i := range 3 * x.Client.Knobs.Writes.Get() { // each accepted write gets a result
		if x.Write(&store.Write{To: []byte("alice"), Data: []byte("x"), Ticket: uint32(1e6 + i)}) {
			defer x.Result(uint32(1e6 + i))
		}
	}
	x.Await("all to be told", func() bool { return x.Writer.Idle() })
}

func TestWritesWaitDuringAPause(t *testing.T) {
	s := inboxtest.NewServer(t)
	stopping := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Node, c.Peers = "stopping", func() (_, _ []string) { return []string{"other"}, nil }
	}, "inbox.timeout", "30s")
	other := inboxtest.Open(t, s, "inbox.timeout", "30s")
	first := other.Store("ann", "", "before")
	const writes, firstTicket = 20, 1 << 20
	stopping.Writer.PauseWrites(t.Context(), func(ctx context.Context) {
		for i := range uint32(writes) {
			if !other.Write(&store.Write{To: []byte("ann"), Data: []byte("during"), Ticket: firstTicket + i}) {
				t.Fatal("a write was not accepted")
			}
		}
		for range 5 { // each round trip gives a write the time to be stored
			other.Expect(other.Fetch("ann", 0), "before")
		}
	})
	for i := range uint32(writes) {
		if o := other.Result(firstTicket + i); o.Err != nil || o.Seq != first.Seq+1+uint64(i) {
			t.Errorf("write %d after position %d: %+v", i, first.Seq, o)
		}
	}
}

func TestPauseEndsWithoutAResume(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.timeout", "200ms")
	if _, err := x.Client.Conn.Request(msglog.SubjectPause, []byte("crashes"), inboxtest.Timeout); err != nil {
		t.Fatal(err)
	}
	x.Await("a stored message", func() bool { return x.Store("ann", "", "1").Err == nil })
}
