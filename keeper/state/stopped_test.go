package state

import (
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Who took its leave is remembered until it is back, forgotten by somebody, or old.
func TestStopped(t *testing.T) {
	s, at := New(), start
	f := func(c Command, since keeperapi.Time, want ...keeperapi.StoppedNode) {
		t.Helper()
		at += 1000
		c.At = at
		must(t, s, c)
		if got := s.Stopped(since); !slices.Equal(got, want) {
			t.Errorf("after %s: %v, want %v", c.Op, got, want)
		}
	}
	join, leave := Command{Op: OpJoin, Body: joinOf("a", nil, fleetSchema(), 1e4)}, Command{Op: OpLeave, Body: keeperapi.Leave{ID: "a"}}
	f(join, 0)
	f(leave, 0, keeperapi.StoppedNode{ID: "a", Version: "0.1.0", At: start + 2000})
	f(join, 0)
	f(leave, start+4000)
	f(join, 0)
	leave.Who = "maria"
	f(leave, 0)
}
