package router

import (
	"fmt"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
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
		links[i] = old.login(t, name(i), uint32(i+1), &replay.Resume{})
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
		q := &replay.Resume{HasPos: true, Epoch: true}
		to.heir.login(t, name(i), uint32(i+1), q)
		var got []string
		for _, m := range q.Messages {
			got = append(got, string(to.heir.msgs.Tail(m.Msg)))
			to.heir.msgs.Release(m.Msg)
		}
		if q.Gap || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s gets %q from the heir, gap %t; want %q", name(i), got, q.Gap, want)
		}
	}
	if c := to.heir.Counts(); c.Users != 4 || c.Names != users {
		t.Errorf("the heir knows %+v", c)
	}
	to.End()
	old.Expire(old.now)
	if c := old.Counts(); c.Names != users-2 {
		t.Errorf("users who are gone stay when nobody took over: %+v", c)
	}
}

// The pre-copy of rings accounts for all its work in small steps, and pauses without a shard's lock.
func TestRingsPauseBetweenSlices(t *testing.T) {
	old := newBench(t, 4000)
	const users, each = 1000, 3
	for i := range users {
		old.login(t, fmt.Sprint("u", i), uint32(i+1), &replay.Resume{})
		for range each {
			old.publish(fmt.Sprint("u", i), "text", 0)
		}
	}
	to := tell(t, old)
	f := func(wantSent int, want handover.Work) {
		t.Helper()
		var total, most handover.Work
		sent, all, err := to.Rings(func(w handover.Work) {
			old.Counts() // takes every lock
			total, most = total+w, max(most, w)
		})
		if got := to.settled(t, err); got != wantSent || sent != wantSent || all != users || total != want || most > 2*handover.WorkSlice {
			t.Errorf("%d of %d rings sent, %d arrived, work %d and at most %d at once; want %d rings and work %d", sent, all, got, total, most, wantSent, want)
		}
	}
	const look, ring = users * handover.WorkLook, handover.WorkChange + each*handover.WorkReference
	f(users, look+users*(ring+each*handover.WorkMessage))
	f(0, look)
	old.publish("u7", "more", 0)
	f(1, look+ring+handover.WorkReference+handover.WorkMessage)
}

// The messages that a client has missed on another node last through an upgrade, and are for no other client.
func TestTellDetours(t *testing.T) {
	old, other := newFleetBench(t, "here", 4000), newFleetBench(t, "there", 100)
	other.Drop(h(1), other.login(t, "u", 1, &replay.Resume{}))
	other.publish("u", "had", 0)
	other.publish("u", "missed", 0)
	request, first := &replay.Request{User: "u", Epoch: "there", After: 1}, &replay.Resume{}
	link := old.login(t, "u", 1, first)
	old.ResumeFrom(request, transfer(t, other, old, request), first)
	old.Drop(h(1), link)
	old.publish("u", "new", 0)
	to := tell(t, old)
	to.settled(t, to.HandOver())
	moved, stayed := &replay.Resume{HasPos: true, Epoch: true, After: first.From().Number()}, &replay.Resume{HasPos: true, Epoch: true}
	to.heir.login(t, "u", 1, moved)
	to.heir.login(t, "u", 2, stayed)
	for q, want := range map[*replay.Resume]string{moved: " missed new", stayed: " new"} {
		got := ""
		for _, m := range q.Messages {
			got += " " + string(to.heir.msgs.Tail(m.Msg))
		}
		if q.Gap || got != want {
			t.Errorf("%q, gap %t; want %q", got, q.Gap, want)
		}
	}
}
