package health

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestCrashLoopNamesALackOfMemory(t *testing.T) {
	s := &stats{Crashes: 3}
	s.OOMKills = 3
	if got := crashLoop(s, nil); !strings.Contains(got, "out of memory") {
		t.Errorf("got %q", got)
	}
}

func TestBackEndRespondsOnlyAfterAnEvent(t *testing.T) {
	for want, events := range map[string]*pushdapi.Events{
		"0 of 1 responding, 1 without an accepted event so far": {},
		"1 of 1 responding": {Sent: 1},
		"0 of 1 responding": {Sent: 1, Failing: "refused"},
	} {
		if got := sumBackEnds(&View{Nodes: []Node{{Stats: &stats{Events: events}}}}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
