package outcome

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// An event seems old if its back end publishes late, or if the back end's clock is behind. A clock adds the same time to
// every event, while the wait in a queue grows or varies. So only the time beyond the youngest of the old events counts.

const (
	lagForgotten = time.Minute         // without an old event
	eventAgeMax  = 30 * 24 * time.Hour // an older event has a time in the wrong unit
	latenessMax  = time.Hour           // the stamps of messages wrap after some hours
)

// lag is the lowest age of a token's recent events that were over a second old.
type lag struct{ floor, at time.Duration }

// Published takes the age of an event at its publish, for a number of messages. It returns the part that counts as delay.
func (m *Meter) Published(token, app string, age time.Duration, messages int) time.Duration {
	if age.Abs() <= pushdapi.Timely {
		return max(0, age)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	k := pushdapi.SeriesKey{Kind: pushdapi.RequestClock, App: app, Part: token, Reason: "behind"}
	var late time.Duration
	if age < 0 {
		k.Reason = "ahead"
	} else if beyond := m.beyondLag(token, age); beyond > pushdapi.Timely {
		k.Kind, k.Reason, late = pushdapi.RequestLatePublish, "event_time", min(beyond+pushdapi.Timely, latenessMax)
	}
	f := m.fail(k, Client{}, hashes{})
	f.total += uint64(max(1, messages) - 1)
	f.age = age
	return late
}

func (m *Meter) beyondLag(token string, age time.Duration) time.Duration {
	if age > eventAgeMax {
		return 0
	}
	if m.lags == nil {
		m.lags = map[string]lag{}
	}
	floor := age
	if l, known := m.lags[token]; known && m.now-l.at < lagForgotten {
		floor = min(floor, l.floor)
	}
	m.lags[token] = lag{floor, m.now}
	return age - floor
}

func describeAge(age time.Duration) string {
	if age < 0 {
		return "the latest event was " + units.Seconds(age.Abs().Seconds()) + " in the future"
	}
	return "the latest event was " + units.Seconds(age.Seconds()) + " old at its publish"
}
