package stats

import (
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// Each calls f with every total that only grows, by a name that stays.
func (t *Totals) Each(f func(name string, v *uint64)) {
	pushdapi.TotalCounters.Each(&t.Totals, f)
	f("dead_ms", &t.DeadMS)
	for i := range t.Dropped {
		f("dropped."+push.DropReason(i).String(), &t.Dropped[i])
	}
	for i := range t.Closed {
		f("closed."+push.CloseReason(i).String(), &t.Closed[i])
	}
}

//handover:record
type countsRecord struct {
	counts []countRecord `handover:"inline"`
}

//handover:record
type countRecord struct {
	name  string `handover:"1"`
	value uint64 `handover:"2"`
}

// Counts returns a record with the counters that each visits.
func Counts(each func(f func(name string, v *uint64))) handover.Enc {
	var saved countsRecord
	each(func(name string, v *uint64) {
		if *v > 0 {
			saved.counts = append(saved.counts, countRecord{name, *v})
		}
	})
	return handover.Encode(&saved)
}

// ReadCounts is the other end of Counts; what has no place is left out.
func ReadCounts(record []byte, each func(f func(name string, v *uint64))) error {
	var saved countsRecord
	err := saved.Decode(record)
	all := map[string]uint64{}
	for _, count := range saved.counts {
		all[count.name] = count.value
	}
	each(func(name string, v *uint64) { *v = all[name] })
	return err
}
