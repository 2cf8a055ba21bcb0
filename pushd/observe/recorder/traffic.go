package recorder

import (
	"io/fs"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/record"
)

// Traffic reads the connections and message counts of a period from a recorder's folder, one sample for each 10 s.
func Traffic(folder fs.FS, from, to time.Time) (all []*pushdapi.Stats, err error) {
	q := record.Query{Ring: RingLong, From: from.UnixMilli(), To: to.UnixMilli(), Fields: []string{"conns", "published", "delivered", "absent", "drops.duplicate"}}
	err = record.Scan(folder, q, func(item record.Item) error {
		if item.Record == nil || len(item.Record.V) != len(q.Fields) || slices.Contains(item.Record.V, record.Missing) {
			return nil
		}
		value := func(i int) uint64 { return uint64(item.Schema.Fields[i].Shown(float64(item.Record.V[i]))) }
		all = append(all, &pushdapi.Stats{
			At:          item.Record.Time(),
			Connections: pushdapi.Connections{Total: int64(value(0))},
			Totals:      pushdapi.Totals{Published: value(1), Delivered: value(2), Absent: value(3)},
			DroppedBy:   map[string]uint64{"duplicate": value(4)},
		})
		return nil
	})
	return all, err
}
