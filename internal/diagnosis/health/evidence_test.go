package health

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestCrashLoopNamesALackOfMemory(t *testing.T) {
	s := &stats{Crashes: 3}
	s.OOMKills = 3
	if got := crashLoop(s, nil); !strings.Contains(got, "out of memory") {
		t.Errorf("got %q", got)
	}
}

func TestTwoCrashesWithinAMinuteAreALoop(t *testing.T) {
	f := func(crashes int, between, uptime time.Duration, want bool) {
		t.Helper()
		s := &stats{Crashes: crashes, State: "serving", UptimeSeconds: uptime.Seconds()}
		s.CrashInterval = between
		if got := crashLoop(s, nil); (got != "") != want {
			t.Errorf("%d crashes, %v apart, %v ago: got %q", crashes, between, uptime, got)
		}
	}
	f(1, 0, time.Second, false)
	f(2, 40*time.Second, time.Second, true)
	f(2, 40*time.Second, 79*time.Second, true)
	f(2, 40*time.Second, 80*time.Second, false)
	f(2, 5*time.Minute, time.Second, false)
	f(3, 5*time.Minute, time.Second, true)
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
