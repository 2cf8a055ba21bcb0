package routing

import (
	"testing"
	"time"
)

func TestLoginWaitsForExpectedMembers(t *testing.T) {
	f := func(what string, delay time.Duration, joins, wantGap bool) {
		t.Helper()
		w := newWorld(t, 1, 1)
		first := w.nodes[0]
		earlier := first.connect(user(1))
		first.do(func() { first.ExpectMembers(true) })
		c := first.connect(user(2))
		w.run(delay)
		if greeted := c.since != 0; greeted != wantGap {
			t.Errorf("%s: greeted without members: %t", what, greeted)
		}
		if joins {
			w.add()
			w.announce(0)
		} else {
			first.do(func() { first.ExpectMembers(false) })
		}
		w.run(silence)
		if c.since == 0 || (c.gapAt != 0) != wantGap || earlier.gapAt != 0 {
			t.Errorf("%s: new client %+v, earlier client %+v", what, c, earlier)
		}
	}
	f("prompt member", silence/2, true, false)
	f("late member", 3*silence, true, true)
	f("withdrawn member", silence/2, false, false)
}
