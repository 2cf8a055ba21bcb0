package members

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

func TestPollNotesLastForTheReturnTime(t *testing.T) {
	const tickMS = 100
	for _, start := range []uint32{0, returnMS - tickMS, math.MaxUint32 - returnMS/2} {
		notes := pollNotes{sinceMS: start - start%returnMS}
		notes.add("room", "ann", start)
		for age := uint32(0); age <= 2*returnMS; age += tickMS {
			notes.expire(start + age)
			if got := slices.Contains(notes.users("room", start+age), "ann"); got != (age < returnMS) {
				t.Fatalf("%d ms after a poll at %d: listed %v", age, start, got)
			}
		}
		if notes.current != nil || notes.previous != nil {
			t.Errorf("a poll at %d is never dropped: %+v", start, notes)
		}
	}
}

func TestPollNotesHaveALimit(t *testing.T) {
	var notes pollNotes
	for i := range pollNotesMax + 1 {
		notes.add("room", fmt.Sprint(i), 0)
	}
	if got := len(notes.users("room", 0)); got != pollNotesMax {
		t.Errorf("%d notes, want %d", got, pollNotesMax)
	}
	notes.add("room", "0", 1)
	if got := notes.users("room", returnMS); !slices.Equal(got, []string{"0"}) {
		t.Errorf("a known member has polled again, but the list has %d users", len(got))
	}
}
