package router

import (
	"testing"

	"github.com/pushfleet/pushfleet/pushd/slab"
)

// inFleet is a router on which u has a connection, and was sent messages with these marks.
func inFleet(t *testing.T, marks ...uint64) *bench {
	b := newBench(t, 100)
	t.Cleanup(b.close)
	b.epoch, b.room = "here", movedRoom
	if _, err := b.Login("u", h(1), 0, &Resume{}); err != nil {
		t.Fatal(err)
	}
	for _, mark := range marks {
		b.reaches(mark)
	}
	return b
}

// reaches is how many connections of u get a message.
func (b *bench) reaches(mark uint64) int {
	to, _, _ := b.Route([]byte("u"), b.message("m", 0), mark, nil)
	return len(to)
}

func TestAClientOvertakesAMessageThatItHasHad(t *testing.T) {
	b := inFleet(t, 1)
	_, _, err := b.Adopt(&Moved{User: "u", past: past{epoch: "there", pos: 2, marks: []uint64{1, 2}}, msgs: []slab.Ref{0, 0}})
	if had, next := b.reaches(2), b.reaches(3); err != nil || had != 0 || next != 1 {
		t.Errorf("it comes %d times more, the next one %d times; %v", had, next, err)
	}
}

func TestARingOvertakesAMessageThatIsInIt(t *testing.T) {
	b := inFleet(t)
	fresh, _, err := b.Adopt(&Moved{User: "u", Given: true, past: past{epoch: "there", pos: 1, marks: []uint64{1}}, msgs: []slab.Ref{b.message("m", 0)}})
	if n := len(fresh) + b.reaches(1); err != nil || n != 1 {
		t.Errorf("it comes %d times; %v", n, err)
	}
}

func TestWhatIsFromBeforeAClientsLastNodeIsNotMissed(t *testing.T) {
	for left, want := range map[uint32]int{10: 1, 10_000: 0} {
		b := inFleet(t, 1)
		b.now = left
		_, _, err := b.Adopt(&Moved{User: "u", past: past{epoch: "there", pos: movedRoom, since: left}})
		q := Resume{Pos: movedRoom + 1}
		if b.Back(&Recall{User: "u", Epoch: "there", After: movedRoom}, &q); err != nil || len(q.Messages) != want {
			t.Errorf("who left after %d ms gets %+v, want %d messages; %v", left, q, want, err)
		}
	}
}
