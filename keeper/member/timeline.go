package member

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/timeline"
	"github.com/pushfleet/pushfleet/internal/security/certstate"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/timing/pulse"
)

// watchChanges records elections and new certificates until ctx ends.
func (m *Member) watchChanges(ctx context.Context) {
	if m.cfg.Inside == "" { // otherwise the node records the start and the stop
		m.timeline.Add(timeline.Event{Kind: timeline.KindKeeper, Text: "started " + build.Version})
		defer m.timeline.Add(timeline.Event{Kind: timeline.KindKeeper, Text: "stopped"})
	}
	elections := timeline.Elections{Kind: timeline.KindKeeper, Group: "the keepers", Self: m.cfg.Store.ID}
	var certificates timeline.Certificates
	noted := 0
	defer func() { m.noteRelease(noted) }()
	for {
		noted = m.noteRelease(noted)
		m.timeline.CheckClock()
		m.store.DropRevoked()
		l, changed := m.store.Leadership()
		events := certificates.Observe(time.Now(), m.certificates())
		if elected := elections.Observe(time.Now(), l.ID); elected != nil && !m.alone() {
			events = append(events, elected...)
		}
		for _, e := range events {
			m.timeline.Add(e)
		}
		select {
		case <-changed:
		case <-pulse.After(time.Second):
		case <-ctx.Done():
			return
		}
	}
}

func (m *Member) certificates() (all []certstate.Certificate) {
	for _, flag := range slices.Sorted(maps.Keys(m.cfg.Certificates)) {
		all = append(all, m.renewer.Describe(m.cfg.Certificates[flag].Describe(flag)))
	}
	return all
}
