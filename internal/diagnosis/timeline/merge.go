package timeline

import (
	"slices"
	"time"
)

// sameChange is how far apart two processes may observe one change.
const sameChange = 10 * time.Second

// Source is the history of one process, with the times by the reader's clock at which the request
// was sent and the response arrived.
type Source struct {
	Name           string
	History        History
	Sent, Received time.Time
}

// Offset is how far the process's clock is ahead of the reader's. It is 0 if the duration of the
// request can explain the difference.
func (s *Source) Offset() time.Duration {
	least, most := s.History.Now.Sub(s.Received), s.History.Now.Sub(s.Sent)
	if least <= 0 && most >= 0 {
		return 0
	}
	return least + (most-least)/2
}

// Entry is an event of the fleet, at its time by the reader's clock.
type Entry struct {
	Event
	Sources []string `json:"sources"` // that report it; At and Detail are those of the first
}

// Merge returns the events of all sources in time order. Reports of the same change become one entry.
func Merge(sources []Source) []Entry {
	var all []Entry
	for i := range sources {
		s := &sources[i]
		offset := s.Offset()
		for _, e := range s.History.Events {
			e.At = e.At.Add(-offset)
			all = append(all, Entry{e, []string{s.Name}})
		}
	}
	slices.SortStableFunc(all, func(a, b Entry) int { return a.At.Compare(b.At) })
	merged, latest := []Entry{}, map[[2]string]int{}
	for _, e := range all {
		if e.Shared {
			key := [2]string{e.Kind, e.Text}
			if i, ok := latest[key]; ok && e.At.Sub(merged[i].At) <= sameChange && !slices.Contains(merged[i].Sources, e.Sources[0]) {
				merged[i].Sources = append(merged[i].Sources, e.Sources[0])
				continue
			}
			latest[key] = len(merged)
		}
		merged = append(merged, e)
	}
	return merged
}
