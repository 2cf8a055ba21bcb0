package router

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

func TestPresence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg := knob.NewRegistry()
		var p Presence
		p.init([]string{"room:*", "hall"}, NewKnobs(reg))
		f := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			news, _ := p.Next()
			var got []string
			for _, a := range news {
				if !a.Crowded {
					got = append(got, fmt.Sprint(a.Group, map[bool]string{false: "+", true: "-"}[a.Left], a.User))
				}
			}
			if s := strings.Join(got, " "); s != want {
				t.Errorf("told %q, want %q", s, want)
			}
		}
		each := func(groups, users []string, count func(group, user string)) {
			for _, group := range groups {
				for _, user := range users {
					if p.Watches(group) {
						count(group, user)
					}
				}
			}
		}
		enter := func(groups, users []string) {
			each(groups, users, func(group, user string) { p.Enter(group, user, "") })
		}
		exit := func(groups, users []string) { each(groups, users, p.Exit) }
		both := []string{"room:1", "news", "hall"}
		enter(both, []string{"ann", "bob"})
		f(0, "room:1+ann room:1+bob hall+ann hall+bob")
		enter(both[:1], []string{"ann"}) // a second connection
		exit(both, []string{"ann"})
		f(leaveAfter-1, "")
		exit(both[:1], []string{"ann"})
		f(1, "hall-ann")
		enter(both[:1], []string{"ann"}) // is back in time
		f(leaveAfter, "")
		exit(both[:1], []string{"ann"})
		f(leaveAfter, "room:1-ann")

		enter(both[:1], []string{"eve"}) // comes and goes before anybody looks
		exit(both[:1], []string{"eve"})
		f(0, "")
		enter(both[:1], []string{"eve"})
		f(0, "room:1+eve")
		exit(both[:1], []string{"eve"})
		f(leaveAfter, "room:1-eve")

		if _, err := reg.Set("presence.users_max", "1", "test", ""); err != nil {
			t.Fatal(err)
		}
		enter(both[:1], []string{"ann"})
		f(0, "")
		exit(both, []string{"bob"})
		exit(both[:1], []string{"ann"})
		if _, again := p.Next(); !again.Equal(time.Now().Add(leaveAfter)) {
			t.Errorf("asked again at %v", again)
		}
		f(leaveAfter, "hall-bob room:1-ann")
		if _, again := p.Next(); len(p.groups) != 0 || !again.IsZero() {
			t.Errorf("%v is left", p.groups)
		}
	})
}
