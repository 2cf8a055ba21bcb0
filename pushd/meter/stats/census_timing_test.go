package stats

import (
	"strconv"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func BenchmarkCensusOfMillion(b *testing.B) {
	c := millionColumns(b, false)
	labels := make([]pushdapi.Labeled, 1000)
	for i := range labels {
		labels[i].Groups = []string{strconv.Itoa(i)}
	}
	now := uint64(c.Win[1].At)
	for b.Loop() {
		census := NewCensus(Query{By: ByWait, GroupBy: "group"}, []Source{{Cols: c.Columns}})
		for slot := range c.Used.Load() {
			census.Add(c.handle(slot, c.Ident[slot]), &labels[slot%1000], now)
		}
		census.Top(now)
	}
}
