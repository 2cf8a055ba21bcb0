package outcome

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

const (
	eventAgeMax = 365 * 24 * time.Hour // an older event has a time in the wrong unit
	latenessMax = time.Hour            // the stamps of messages wrap after some hours
)

// Published takes the age of an event at its publish, and the age that the API token allows, for a number of messages.
// It returns the part that counts as delay: nothing within that limit, and otherwise all of it.
func (m *Meter) Published(token, app string, age, allowed time.Duration, messages int) time.Duration {
	if age <= allowed || age > eventAgeMax {
		return 0
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.fail(pushdapi.SeriesKey{Kind: pushdapi.RequestLatePublish, App: app, Part: token, Reason: "event_time"}, Client{}, hashes{})
	f.total += uint64(max(1, messages) - 1)
	f.age, f.allowed = age, allowed
	return min(age, latenessMax)
}

func describeAge(age, allowed time.Duration) string {
	return "the latest event was " + units.Seconds(age.Seconds()) + " old at its publish, and the token allows " + units.Seconds(allowed.Seconds())
}
