package table

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestUserTitleSaysWhetherTheUserIsThere(t *testing.T) {
	for want, there := range map[string]pushdapi.UserInfo{
		"ann is not connected":          {Node: "b"},
		"ann is between two long polls": {Node: "b", Online: true},
		"ann has 1 connection":          {Node: "b", Online: true, Sessions: []pushdapi.UserConn{{}}},
	} {
		w := Gather("ann", []*pushdapi.UserInfo{{Node: "a", Online: there.Online, Elsewhere: []pushdapi.UserInfo{there}}})
		if got := User(w, time.Time{}, false, Style{})[0]; got != want {
			t.Errorf("the title is %q, want %q", got, want)
		}
	}
}
