package webhook

import (
	"maps"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/decay"
)

// Stats describes the queue for one back end. The queue's lock guards it.
type Stats struct {
	decay.Windows
	Events  uint32 // that wait
	Bytes   int64
	Oldest  time.Duration
	Sent    uint64
	Retries uint64            // requests that were sent again
	Busy    uint64            // messages of clients that were refused
	Dropped map[string]uint64 // by reason
	Failing string            // why the back end has not accepted the last request
	Gone    bool

	began time.Time
}

func newStats() Stats { return Stats{Dropped: map[string]uint64{}, began: time.Now()} }

// Count records events that enter and leave the queue.
func (s *Stats) Count(in, out uint32) {
	before := s.Events
	s.Events += in - out
	s.Add(uint32(time.Since(s.began).Milliseconds())+1, in, out, 0, before, s.Events)
}

// Settle records events that leave the queue. dropped is the reason, or "" if the back end has accepted them.
func (s *Stats) Settle(events uint32, bytes int, dropped string) {
	s.Bytes -= int64(bytes)
	s.Count(0, events)
	if dropped == "" {
		s.Sent += uint64(events)
	} else {
		s.Dropped[dropped] += uint64(events)
	}
}

// Snapshot returns a current copy that needs no lock.
func (s *Stats) Snapshot() Stats {
	now := *s
	now.Count(0, 0)
	now.Dropped = maps.Clone(s.Dropped)
	return now
}

// Figures converts a snapshot for the API. to must hold no password.
func (s *Stats) Figures(to string) *pushdapi.Events {
	windows := func(v [3]float32) pushdapi.Windows {
		return pushdapi.Windows{S1: float64(v[0]), S10: float64(v[1]), S100: float64(v[2])}
	}
	return &pushdapi.Events{To: to, Queued: int64(s.Events), Bytes: s.Bytes, WaitSeconds: s.Oldest.Seconds(),
		In: windows(s.In), Out: windows(s.Out), Level: windows(s.Level), Peak: windows(s.Peak),
		Sent: s.Sent, Retries: s.Retries, Busy: s.Busy, DroppedBy: s.Dropped, Failing: s.Failing, Gone: s.Gone}
}
