//go:build integration

package backlog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// What the store drops is counted once, by its reason, unless it was acknowledged.
func TestWhatTheStoreDropsIsCounted(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.bytes_max", "1MiB", "inbox.messages_max", "3")
	check := x.Backlog.ExpiryChecker(t.Context())
	info := func() (i *jetstream.StreamInfo) {
		x.Await("the stream", func() bool {
			s, err := x.Client.JS.Stream(t.Context(), streams.Messages)
			if err == nil {
				i = s.CachedInfo()
			}
			return err == nil
		})
		return i
	}
	f := func(age, disk uint64) {
		t.Helper()
		x.Await("a look", func() bool {
			i := info()
			return check(i) == int(i.State.Msgs)
		})
		if by := x.Figures().DroppedBy; by["age"] != age || by["disk"] != disk {
			t.Errorf("missed: %v, want %d for their age and %d for the disk", by, age, disk)
		}
	}
	write := func(users ...string) (last uint64) {
		for _, user := range users {
			last = x.Store(user, "", strings.Repeat("x", 100_000)).Seq
		}
		return last
	}
	ack := func(user string) {
		x.Ack(user, write(user))
		x.Acks.FlushAcks(t.Context())
		x.Await("a floor", func() bool {
			s, err := x.Client.JS.Stream(t.Context(), streams.Acks)
			if err == nil {
				_, err = s.GetLastMsgForSubject(t.Context(), streams.AckSubject(user))
			}
			return err == nil
		})
	}
	write("chatty")
	ack("prompt")
	write("a", "b", "c", "d", "e")
	f(0, 0)
	for i := range 4 { // the first message goes, but for another bound
		x.Store("chatty", "", fmt.Sprint(i))
	}
	f(0, 0)
	write("f", "g", "h", "i", "j", "k", "l") // ten have room
	f(0, 2)
	f(0, 2)

	ack("l")
	f(0, 3)
	c := info().Config
	c.MaxAge, c.Duplicates = 100*time.Millisecond, 100*time.Millisecond
	if _, err := x.Client.JS.UpdateStream(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	x.Await("old age", func() bool { return info().State.Msgs == 0 })
	f(8+4, 3) // d to k, and chatty
}

func TestWhatWasDroppedJustNowIsAGap(t *testing.T) {
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.bytes_max", "1MiB")
	had := x.Store("alice", "", "1").Seq
	x.Store("alice", "", "2")
	x.Store("bob", "", strings.Repeat("x", 600_000))
	x.Await("a look", x.Backlog.MayExpire)
	if b := x.Fetch("alice", int64(had)); b.Missed {
		t.Errorf("while all is kept: %+v", b)
	}
	x.Store("bob", "", strings.Repeat("x", 600_000))
	if b := x.Fetch("alice", int64(had)); !b.Missed || len(b.Messages) > 0 {
		t.Errorf("%+v", b)
	}
}
