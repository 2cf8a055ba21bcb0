package router

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestLeaveOfAnUnreportedUserEndsCrowding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		knobs := knob.NewRegistry()
		var p Presence
		p.init([]string{"room"}, NewKnobs(knobs).PresenceMax)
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
