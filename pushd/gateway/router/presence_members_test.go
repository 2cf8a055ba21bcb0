package router

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/roster"
	"github.com/pushfleet/pushfleet/pushd/message"
)

func TestMembersAreListedUntilTheirLeaveFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Router{}
		r.Rosters = roster.New()
		r.Presence.init([]string{"room"}, NewKnobs(knob.NewRegistry()))
		f := func(want string, changes ...message.MemberChange) {
			t.Helper()
			r.Presence.Next()
			r.Rosters.Apply(&message.RosterUpdate{Group: "room", Changes: changes}, 0)
			if got := fmt.Sprint(r.PresenceMembers("room")); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		r.Presence.Enter("room", "ann", "")
		f("map[ann:1]")
		r.Presence.Exit("room", "ann")
		f("map[ann:0]")
		f("map[ann:0 remote:0]", message.MemberChange{User: "ann"}, message.MemberChange{User: "remote"})
		time.Sleep(leaveAfter)
		f("map[ann:0 remote:0]") // the owner has not confirmed the leave yet
		f("map[remote:0]", message.MemberChange{User: "ann", Left: true})
	})
}
