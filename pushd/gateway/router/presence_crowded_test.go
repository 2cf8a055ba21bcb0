package router

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestLeaveOfAnUnreportedUserEndsCrowding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		knobs := knob.NewRegistry()
		var p Presence
		p.init([]string{"room"}, NewKnobs(knobs))
		if _, err := knobs.Set("presence.users_max", "1", "test", ""); err != nil {
			t.Fatal(err)
		}
		p.Enter("room", "eve", "")
		p.Exit("room", "eve")
		p.Enter("room", "ann", "")
		changes, _ := p.Next()
		time.Sleep(leaveAfter)
		later, _ := p.Next()
		changes = append(changes, later...)
		if len(changes) == 0 || changes[len(changes)-1].StaysCrowded {
			t.Errorf("a room with one user stays crowded: %+v", changes)
		}
	})
}

func TestRoomAtItsLimitStaysCrowded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Presence
		p.init([]string{"room"}, NewKnobs(knob.NewRegistry()))
		f := func(from, to int, enter, want bool) {
			t.Helper()
			for i := from; i < to; i++ {
				if enter {
					p.Enter("room", strconv.Itoa(i), "")
				} else {
					p.Exit("room", strconv.Itoa(i))
				}
			}
			time.Sleep(leaveAfter)
			changes, _ := p.Next()
			if got := changes[len(changes)-1].StaysCrowded; got != want {
				t.Errorf("with %d users, crowded is %v", len(p.groups["room"]), got)
			}
		}
		f(0, 1000, true, false)
		f(1000, 1001, true, true)
		f(1000, 1001, false, true)
		f(901, 1000, false, true)
		f(900, 901, false, false)
		f(900, 1000, true, false)
	})
}
