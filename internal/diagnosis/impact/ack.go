package impact

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// An acknowledged incident returns if its share grows by half, within these limits.
const (
	ackGrowthMin = 0.015
	ackGrowthMax = 0.2
)

// Acknowledge returns the state in which some incidents are acknowledged, and these incidents. by is the operator.
func (s *State) Acknowledge(ack pushdapi.Acknowledgement, by string, now time.Time) (next *State, covered []pushdapi.Incident) {
	next = new(*s)
	next.Open = slices.Clone(s.Open)
	for i := range next.Open {
		if e := &next.Open[i]; !e.Acknowledged && ack.Covers(&e.Incident) {
			e.Acknowledged = true
			e.Ack = &pushdapi.Acknowledged{By: by, At: now, Reason: ack.Reason, Users: e.Users, Share: e.Share}
			covered = append(covered, e.incident())
		}
	}
	return next, covered
}

// isAccepted reports whether the traffic of an acknowledged incident has become the usual level. Users who have left
// for good would otherwise be missing for ever. An acknowledgement without details comes from release 0.5.0.
func (e *entry) isAccepted(now time.Time) bool {
	isFailing := len(e.Failures) > 0 && !e.Quiet
	return e.Acknowledged && (e.Ack == nil || !isFailing && now.Sub(e.Ack.At) >= forgetTime)
}

// returnIfGrown withdraws the acknowledgement of an incident that has become clearly worse.
func (e *entry) returnIfGrown() {
	if e.Ack == nil || e.Share < min(1.5*e.Ack.Share, e.Ack.Share+ackGrowthMax) {
		return
	}
	if e.Users == 0 && e.Share >= e.Ack.Share+ackGrowthMin || e.Users >= e.Ack.Users+usersMin {
		e.Acknowledged, e.Ack, e.Peak = false, nil, 0
	}
}

// Acknowledged returns the number of acknowledged incidents.
func (s *State) Acknowledged() (n int) {
	for i := range s.Open {
		if s.Open[i].Acknowledged {
			n++
		}
	}
	return n
}
