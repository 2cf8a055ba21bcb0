package router

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/gateway/replay"
)

// A client is away for long, while another one of its user stays and reconnects.
func TestOneOfSeveralClientsMissesItsGroup(t *testing.T) {
	b := newBench(t, 100)
	defer b.close()
	links := map[uint32]Link{}
	back := func(slot, pos uint32) (now uint32, gap bool) {
		b.Drop(h(slot), links[slot])
		q := &replay.Resume{HasPos: true, Epoch: true, After: pos, Groups: []string{"room"}}
		links[slot] = b.login(t, "u", slot, q)
		return q.Pos, q.Gap || b.Activity.Missed(q, 1000)
	}
	first, _ := back(1, 0)
	back(2, 0)
	b.Drop(h(1), links[1])
	b.now += 10
	b.Send([]byte("room"))
	b.now += 1_000_000
	back(2, first)
	now, gap := back(1, first)
	if _, again := back(1, now); !gap || again {
		t.Errorf("gap: %v, and the next time: %v", gap, again)
	}
}

func TestAPollThatEndsBeforeAMessageComesToItsLoop(t *testing.T) {
	for _, taken := range []bool{false, true} {
		b := newBench(t, 100)
		q := &replay.Resume{Epoch: true, Poll: true}
		l := b.login(t, "u", 1, q)
		if place := b.Send(nil).Place; taken {
			b.Activity.Dequeued(h(1).Loop(), place)
		}
		b.PollEnded(h(1), l, nil)
		b.Drop(h(1), l)
		if b.login(t, "u", 2, q); b.Activity.Missed(q, 1000) == taken {
			t.Errorf("the loop has taken it: %v, and so is the gap", taken)
		}
		b.close()
	}
}

// A poll's messages to many take no room for long, also behind one that is held.
func TestHolesOfPollsAreFreed(t *testing.T) {
	b := newBench(t, 100)
	defer b.close()
	q := &replay.Resume{HasPos: true, Epoch: true, Poll: true}
	for i := range 1000 {
		l := b.login(t, "u", 1, q)
		if q.Gap {
			t.Fatalf("poll %d has a gap", i)
		}
		if i%100 == 0 {
			b.publish("u", "held", 0)
		}
		q.After = b.ReservePos(h(1), l).Number()
		b.Drop(h(1), l)
		b.withBuffer("u", func(buffer replay.Buffer) {
			if n := buffer.Pos() - buffer.First(); n > 4 {
				t.Fatalf("%d entries after poll %d", n, i)
			}
		})
	}
}

// Other nodes send nothing for groups without members to one that keeps nothing any more.
func TestANodeThatStopsCannotVouchForAGroup(t *testing.T) {
	for _, stops := range []bool{false, true} {
		old, next := newFleetBench(t, "old", 100), newBench(t, 100)
		old.Drop(h(1), old.login(t, "u", 1, &replay.Resume{}))
		if stops {
			old.End()
		}
		q, asked := &replay.Resume{}, &replay.Request{User: "u", Epoch: "old", Groups: []string{"room"}}
		next.login(t, "u", 1, q)
		next.ResumeFrom(asked, transfer(t, old, next, asked), q)
		if gap := q.Gap || next.Activity.Missed(q, 1000); gap != stops {
			t.Errorf("the node stops: %v, gap: %v", stops, gap)
		}
		old.close()
		next.close()
	}
}
