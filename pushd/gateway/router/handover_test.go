package router

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/memory/slab"
)

// telling is a router that tells another one of its rings.
type telling struct {
	old, heir *bench
	*Precopy
	heard chan int // records of rings that the heir has got, for each KindStep
}

func tell(t *testing.T, old *bench) *telling {
	t.Helper()
	link := func() (a, b *handover.Link) {
		a, b, err := handover.Pair()
		if err != nil {
			t.Fatal(err)
		}
		return a, b
	}
	talk, hears := link()
	messages, arrive := link()
	h := &telling{old: old, heir: newBench(t, 4000), heard: make(chan int)}
	h.heir.now = old.now
	in := slab.NewIncoming(h.heir.msgs)
	go func() { _ = in.Run(arrive) }() // ends with the link
	go func() {                        // likewise
		defer close(h.heard)
		for rings := 0; ; {
			k, record, err := hears.Next()
			switch {
			case err != nil:
				return
			case k == handover.KindStep:
				h.heard <- rings
				rings = 0
				continue
			case k == handover.KindRing:
				rings++
			}
			if err := h.heir.TakeOver(k, record, in); err != nil {
				t.Error(err)
			}
		}
	}()
	out := slab.NewOutgoing(old.msgs, messages)
	talk.Before = out.Flush
	h.Precopy = old.NewPrecopy(talk, out)
	t.Cleanup(func() {
		if err := out.End(); err != nil {
			t.Error(err)
		}
		out.Close()
		talk.Close()
		<-h.heard
		if err := in.End(); err != nil {
			t.Error(err)
		}
		in.Close()
		for _, l := range []*handover.Link{hears, messages, arrive} {
			l.Close()
		}
		h.heir.close()
		old.close()
	})
	return h
}

func (h *telling) Rest() error {
	_, err := h.Changes(handover.Unpaced)
	return err
}

// settled waits until the heir has heard all, and returns the number of rings in it.
func (h *telling) settled(t *testing.T, err error) int {
	t.Helper()
	if err == nil {
		err = h.link.Say(handover.KindStep, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return <-h.heard
}

// Rings are told of while messages come: the second time only what is new of them, and
// in the end the heir has what there is.
func TestTellRings(t *testing.T) {
	old := newBench(t, 4000, "replay.ttl", "0")
	const users = 500 // more than are looked at in one go
	name := func(i int) string { return fmt.Sprint("u", i) }
	links := [users]Link{}
	for i := range users {
		links[i] = old.login(t, name(i), uint32(i+1), &Resume{})
		old.publish(name(i), fmt.Sprint("first for ", i), 0)
	}
	to := tell(t, old)
	if n := to.settled(t, to.Rest()); n != users {
		t.Fatalf("%d rings were told, want %d", n, users)
	}
	old.publish(name(7), "second", 0)
	old.Drop(h(8), links[7])
	old.Drop(h(9), links[8]) // replay.ttl is 0, but the heir has been told of it
	if n := to.settled(t, to.Rest()); n != 2 {
		t.Errorf("%d rings were told again, want 2", n)
	}
	old.publish(name(9), "third", 0)
	if n := to.settled(t, to.HandOver()); n != 1 {
		t.Errorf("%d rings were told in the end, want 1", n)
	}
	for i, want := range map[int][]string{7: {"first for 7", "second"}, 8: {"first for 8"}, 9: {"first for 9", "third"}, 10: {"first for 10"}} {
		q := &Resume{}
		to.heir.login(t, name(i), uint32(i+1), q)
		if got, ok := to.heir.replay(q, 0); !ok || !slices.Equal(got, want) {
			t.Errorf("%s gets %q from the heir, %t; want %q", name(i), got, ok, want)
		}
	}
	if c := to.heir.Counts(); c.Users != 4 || to.heir.Logs.Users.Len() != users {
		t.Errorf("the heir knows %+v", c)
	}
	to.End()
	old.Expire()
	if c := old.Logs.Users.Len(); c != users-2 {
		t.Errorf("users who are gone stay when nobody took over: %+v", c)
	}
}

// The pre-copy of rings accounts for all its work in small steps, and pauses without a shard's lock.
func TestRingsPauseBetweenSlices(t *testing.T) {
	old := newBench(t, 4000)
	const users, each = 1000, 3
	for i := range users {
		old.login(t, fmt.Sprint("u", i), uint32(i+1), &Resume{})
		for range each {
			old.publish(fmt.Sprint("u", i), "text", 0)
		}
	}
	to := tell(t, old)
	f := func(wantSent int) {
		t.Helper()
		var total, most handover.Work
		sent, err := to.Changes(func(w handover.Work) {
			old.Counts() // takes every lock
			total, most = total+w, max(most, w)
		})
		if got := to.settled(t, err); got != wantSent || sent != wantSent || total < handover.Work(sent)*handover.WorkChange || most > handover.WorkSlice {
			t.Errorf("%d logs were sent and %d arrived, with work %d and at most %d at once; want %d logs", sent, got, total, most, wantSent)
		}
	}
	f(users)
	f(0)
	old.publish("u7", "more", 0)
	f(1)
}

// A connection and its user's log can arrive in any order, and the log must not expire under the connection.
func TestInheritedConnectionKeepsItsLog(t *testing.T) {
	for _, logFirst := range []bool{false, true} {
		old := newBench(t, 100, "replay.position_ttl", "0s")
		old.login(t, "u", 1, &Resume{})
		old.publish("u", "one", 0)
		to := tell(t, old)
		to.heir.BeginTakeOver()
		if logFirst {
			to.settled(t, to.Rest())
		}
		head, _ := to.heir.Resume("u", h(1), 0)
		to.settled(t, to.HandOver())
		to.heir.EndTakeOver()
		to.heir.pass(600_000)
		if log, _ := to.heir.UserLog(h(1), head); !log.Status().Used || log.Len() != 1 {
			t.Errorf("the log came first: %t; it is now %+v", logFirst, log.Status())
		}
	}
}
