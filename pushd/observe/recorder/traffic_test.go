package recorder

import (
	"os"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/record"
	"github.com/pushfleet/pushfleet/pushd/observe/figures"
)

func TestTrafficIsReadBack(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, now, taker := t.TempDir(), time.Now(), figures.New(figures.Config{})
	folder, err := record.OpenFolder(dir)
	check(err)
	schema := &record.Schema{Fields: taker.Fields(), EveryMS: 10_000}
	ring, err := record.OpenRing(record.RingConfig{Name: RingLong, Disk: folder, Schema: schema,
		BytesMax: func() int64 { return 1 << 24 }, Keep: func() time.Duration { return time.Hour }})
	check(err)
	r := &record.Record{At: now.UnixMilli(), V: make([]int64, len(schema.Fields))}
	r.V[schema.Index("published")], r.V[schema.Index("drops.duplicate")] = 70, 3
	check(ring.Append(r))
	check(ring.Close())
	all, err := Traffic(os.DirFS(dir), now.Add(-time.Minute), now)
	check(err)
	if len(all) != 1 || all[0].Totals.Published != 70 || all[0].DroppedBy["duplicate"] != 3 {
		t.Errorf("read %+v", all)
	}
}
