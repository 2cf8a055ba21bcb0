package timeline

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// leaderlessAfter is longer than an election normally takes.
const leaderlessAfter = 3 * time.Second

// Elections turns observations of a replicated group's leader into events.
type Elections struct {
	Kind  string // of the events
	Group string // as in "the store"
	Self  string // the observer's name

	leader   string    // the last one known
	lost     time.Time // since when no leader is known; zero while there is one
	reported bool      // the loss of the leader has an event
}

// Observe takes the current leader, "" for none. The first leader that a process sees may be old,
// so it is an event only if it is the observer itself.
func (t *Elections) Observe(now time.Time, leader string) []Event {
	if leader == "" {
		if t.lost.IsZero() {
			t.lost = now
		}
		if t.leader == "" || t.reported || now.Sub(t.lost) < leaderlessAfter {
			return nil
		}
		t.reported = true
		return []Event{{At: t.lost, Kind: t.Kind, Text: "no leader of " + t.Group + " is known", Shared: true}}
	}
	previous, lost, reported := t.leader, t.lost, t.reported
	t.leader, t.lost, t.reported = leader, time.Time{}, false
	if leader == previous && !reported || previous == "" && leader != t.Self {
		return nil
	}
	e := Event{At: now, Kind: t.Kind, Text: leader + " now leads " + t.Group, Shared: true}
	if previous != "" {
		e.Detail = "previously " + previous
		if !lost.IsZero() {
			e.Detail += "; no leader for " + units.Seconds(now.Sub(lost).Seconds())
		}
	}
	return []Event{e}
}

// Certificates turns observations of a process's certificates into events. It recognizes a new
// certificate by its expiry. The zero value is ready to use.
type Certificates struct {
	last map[string]certstate.Certificate // by flag
}

// Observe takes the certificates that are in use.
func (t *Certificates) Observe(now time.Time, all []certstate.Certificate) (events []Event) {
	if t.last == nil {
		t.last = map[string]certstate.Certificate{}
	}
	const layout = "2006-01-02 15:04 MST"
	for _, c := range all {
		old, known := t.last[c.Flag]
		t.last[c.Flag] = c
		add := func(text, detail string) {
			events = append(events, Event{At: now, Kind: KindCertificate, Text: text, Detail: detail})
		}
		if known && !c.Expires.Equal(old.Expires) {
			add("loaded a new certificate for "+c.Flag, "valid until "+c.Expires.UTC().Format(layout))
		}
		if c.Failing != "" && old.Failing == "" {
			add("refused a new certificate for "+c.Flag, c.Failing)
		}
	}
	return events
}
