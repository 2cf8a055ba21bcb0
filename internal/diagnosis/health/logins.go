package health

import (
	"fmt"
	"math"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

const problemLoginsWaiting = "logins_waiting"

// hasLoginBacklog ignores a short queue that moves quickly.
func hasLoginBacklog(s *pushdapi.Stats) bool {
	const crowd = 100
	l := s.Logins
	return l.Waiting() > 0 && l.Partial || l.Waiting() >= crowd && max(l.ExpectedSeconds, l.OldestSeconds) >= LatencyMax.Seconds()
}

func loginsWaiting(s, _ *pushdapi.Stats) string {
	if !hasLoginBacklog(s) {
		return ""
	}
	return describeLogins(s.Logins)
}

func describeLogins(l *pushdapi.Logins) string {
	const advice = "; connected users come first, so add CPU or nodes if this is too slow"
	if l.Partial {
		return fmt.Sprintf("users are waiting to log in: %s in the queue, and an unknown number who keep retrying", units.Count(l.Waiting())) +
			when(l.Rate > 0, "; they get in at %s", units.Rate(l.Rate)) + advice
	}
	return fmt.Sprintf("%s users are waiting to log in", units.Count(l.Waiting())) +
		when(l.Rate > 0, ", which should take about %s at %s", units.Seconds(math.Ceil(l.ExpectedSeconds)), units.Rate(l.Rate)) + advice
}
