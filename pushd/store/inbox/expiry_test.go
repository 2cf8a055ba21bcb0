package inbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// What the store drops is counted once, by its reason, unless it was acknowledged.
func TestWhatTheStoreDropsIsCounted(t *testing.T) {
	x := open(t, newStore(t), "inbox.bytes_max", "1MiB", "inbox.messages_max", "3")
	r, end, err := newReading(x.Inbox)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	e := expiry{reading: r}
	info := func() (i *jetstream.StreamInfo) {
		x.wait("the stream", func() bool {
			s, err := x.js.Stream(t.Context(), streamMessages)
			if err == nil {
				i = s.CachedInfo()
			}
			return err == nil
		})
		return i
	}
	f := func(age, disk uint64) {
		t.Helper()
		x.wait("a look", func() bool {
			i := info()
			e.look(i)
			return len(e.next) == int(i.State.Msgs)
		})
		if by := x.Figures().DroppedBy; by["age"] != age || by["disk"] != disk {
			t.Errorf("missed: %v, want %d for their age and %d for the disk", by, age, disk)
		}
	}
	write := func(users ...string) (last uint64) {
		for _, user := range users {
			last = x.write(user, "", strings.Repeat("x", 100_000)).Seq
		}
		return last
	}
	ack := func(user string) {
		x.Ack(user, write(user))
		x.floors.write()
		x.wait("a floor", func() bool {
			s, err := x.js.Stream(t.Context(), streamFloors)
			if err == nil {
				_, err = s.GetLastMsgForSubject(t.Context(), floorSubject(user))
			}
			return err == nil
		})
	}
	write("chatty")
	ack("prompt")
	write("a", "b", "c", "d", "e")
	f(0, 0)
	for i := range 4 { // the first message goes, but for another bound
		x.write("chatty", "", fmt.Sprint(i))
	}
	f(0, 0)
	write("f", "g", "h", "i", "j", "k", "l") // ten have room
	f(0, 2)
	f(0, 2)

	ack("l")
	f(0, 3)
	c := info().Config
	c.MaxAge, c.Duplicates = 100*time.Millisecond, 100*time.Millisecond
	if _, err := x.js.UpdateStream(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	x.wait("old age", func() bool { return info().State.Msgs == 0 })
	f(8+4, 3) // d to k, and chatty
}

func TestWhatWasDroppedJustNowIsAGap(t *testing.T) {
	x := open(t, newStore(t), "inbox.bytes_max", "1MiB")
	had := x.write("alice", "", "1").Seq
	x.write("alice", "", "2")
	x.write("bob", "", strings.Repeat("x", 600_000))
	x.wait("a look", x.drops.Load)
	if b := x.read("alice", int64(had)); b.Missed {
		t.Errorf("while all is kept: %+v", b)
	}
	x.write("bob", "", strings.Repeat("x", 600_000))
	if b := x.read("alice", int64(had)); !b.Missed || len(b.Messages) > 0 {
		t.Errorf("%+v", b)
	}
}
