package timeline

import "time"

// Report is the timeline of a fleet, and the JSON document of pushctl timeline. Its times are by
// the reader's clock.
type Report struct {
	At      time.Time `json:"at"`
	Since   time.Time `json:"since"`
	Until   time.Time `json:"until"`
	Events  []Entry   `json:"events"`  // the oldest first
	Omitted int       `json:"omitted"` // earlier events that match, but exceed the limit
	Sources []Reach   `json:"sources"`
	Unseen  []string  `json:"unseen"` // the histories that could not be read, and why
}

// Reach describes one history that was read.
type Reach struct {
	Name          string    `json:"name"`
	From          time.Time `json:"from"`                 // the history is complete since then
	OffsetSeconds float64   `json:"clock_offset_seconds"` // how far its clock is ahead; its times are corrected by this
	Failing       string    `json:"failing,omitempty"`    // why it is not saved to disk
}

// Reach describes the source by the reader's clock.
func (s *Source) Reach() Reach {
	offset := s.Offset()
	return Reach{Name: s.Name, From: s.History.From.Add(-offset), OffsetSeconds: offset.Seconds(), Failing: s.History.Failing}
}
