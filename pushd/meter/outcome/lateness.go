package outcome

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// An event seems old if its back end publishes late, or if the back end's clock is behind. A clock adds the same time to
// every event, while the wait in a queue grows or varies. So only the time beyond the youngest of the old events counts.
// All of it counts if the pause since the last timely event explains it, because then a queue has stalled.

const (
	lagForgotten = time.Minute         // without an old event
	eventAgeMax  = 30 * 24 * time.Hour // an older event has a time in the wrong unit
	latenessMax  = time.Hour           // the stamps of messages wrap after some hours
)

// lag describes a token's recent events.
type lag struct {
	floor, at time.Duration // the part of the old events' ages that a clock can explain, and the last such event
	timelyAt  time.Duration
	timely    bool // there has been a timely event
}

// Published takes the age of an event at its publish, for a number of messages. It returns the part that counts as delay.
func (m *Meter) Published(token, app string, age time.Duration, messages int) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lags == nil {
		m.lags = map[string]lag{}
	}
	if age.Abs() <= pushdapi.Timely {
		l := m.lags[token]
		l.timely, l.timelyAt = true, m.now
		m.lags[token] = l
		return max(0, age)
	}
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
	l := m.lags[token]
	switch pause := m.now - l.timelyAt; {
	case l.floor > 0 && m.now-l.at < lagForgotten:
		l.floor = min(age, l.floor)
	case l.timely && pause < lagForgotten && age-pause <= pushdapi.Timely:
		l.floor = pushdapi.Timely
	default:
		l.floor = age
	}
	l.at = m.now
	m.lags[token] = l
	return age - l.floor
}

func describeAge(age time.Duration) string {
	if age < 0 {
		return "the latest event was " + units.Seconds(age.Abs().Seconds()) + " in the future"
	}
	return "the latest event was " + units.Seconds(age.Seconds()) + " old at its publish"
}
