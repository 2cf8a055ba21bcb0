package transit

import (
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	lateFrom = 50 * time.Millisecond // the age at which a message's way is examined
	// The slowest message stands for all late messages until it is this old.
	slowestFor = 3 * time.Second
	// Late messages belong to one episode while the pauses between them are shorter than this.
	episodeGap = 10 * time.Second
)

// delays describes the late messages of the current episode.
type delays struct {
	slowest   pushdapi.Delay
	slowestAt int64
	firstAt   int64
	lastAt    int64
}

func (d *delays) current(now int64) bool {
	return d.slowest.Stage != "" && now-d.lastAt < int64(episodeGap)
}

func (m *Meter) noteDelay(w Way, age time.Duration, entry string, now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := &m.delays
	if !d.current(now) {
		d.firstAt = now
	}
	if d.lastAt = now; age.Seconds() >= d.slowest.Seconds || now-d.slowestAt >= int64(slowestFor) {
		d.slowest, d.slowestAt = m.slowestStage(w, age, entry, now), now
	}
}

// Delay describes the slowest of the recent late messages; nil if none was late in the last 10 s.
func (m *Meter) Delay() *pushdapi.Delay {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.clock()
	if !m.delays.current(now) {
		return nil
	}
	d := m.delays.slowest
	d.AgoSeconds, d.ForSeconds = time.Duration(now-m.delays.lastAt).Seconds(), time.Duration(m.delays.lastAt-m.delays.firstAt).Seconds()
	return &d
}
