package readcopy

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
)

// batchBetween has a record at each position after one and up to another.
func batchBetween(after, upto uint64, subjectOf func(seq uint64) string) *batch {
	b := newBatch(after)
	for seq := after + 1; seq <= upto; seq++ {
		b.add(subjectOf(seq), &store.Message{To: []byte("x"), Seq: seq, Data: fmt.Appendf(nil, "message %06d", seq)}, time.Time{})
	}
	return b
}

func contentsWith(t *testing.T, batches ...*batch) *contents {
	c := &contents{first: 1}
	for _, b := range batches {
		path := filepath.Join(t.TempDir(), b.fileName())
		if err := os.WriteFile(path, b.encode(), 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := openSegment(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { s.file.Close() })
		c.segments, c.upto = append(c.segments, s), b.upto
	}
	return c
}

func TestNewestEqualsTheEndOfAList(t *testing.T) {
	const last = 6000
	subjectOf := func(seq uint64) string {
		return []string{"push.g.long", "push.g.long", "push.g.other"}[seq%3] + "s"[:min(1, seq%50)]
	}
	c, head := contentsWith(t, batchBetween(0, 2000, subjectOf), batchBetween(2000, 2100, subjectOf), batchBetween(2100, 5000, subjectOf)), batchBetween(5000, last, subjectOf)
	random := rand.New(rand.NewPCG(1, 1))
	for range 300 {
		c.first = 1 + random.Uint64N(300)
		r := request{Query: Query{Subject: subjectOf(random.Uint64N(3) * 25), After: c.first + random.Uint64N(last+100), Count: 1 + random.IntN(400), Bytes: math.MaxInt}}
		r.Subject = []string{r.Subject, subjectOf(1)}[random.IntN(2)]
		var want []uint64
		newer := 0
		for seq := uint64(last); seq >= c.first && len(want) < r.Count; seq-- {
			switch {
			case subjectOf(seq) != r.Subject:
			case seq >= r.After:
				newer++
			default:
				want = append(want, seq)
			}
		}
		got, err := c.readNewest(&r, head)
		same := func(m store.Message, seq uint64) bool {
			return m.Seq == seq && string(m.Data) == fmt.Sprintf("message %06d", seq)
		}
		if err != nil || got.Left != newer || !slices.EqualFunc(got.Messages, want, same) {
			t.Fatalf("%+v: %d messages and %d newer ones, %v; want %d and %d", r.Query, len(got.Messages), got.Left, err, len(want), newer)
		}
	}
}

// Each read of a file allocates what it reads, so the allocated bytes count the work.
func TestTheNewestPageCostsNoMoreInALargeRoom(t *testing.T) {
	room := func(uint64) string { return "push.g.room" }
	work := func(c *contents, head *batch, before uint64) uint64 {
		least := uint64(math.MaxUint64)
		for range 5 { // the first read of a long block makes its outline
			var from, to runtime.MemStats
			runtime.ReadMemStats(&from)
			got, err := c.readNewest(&request{Query: Query{Subject: room(0), After: before, Count: 30, Bytes: math.MaxInt}}, head)
			runtime.ReadMemStats(&to)
			if err != nil || len(got.Messages) != 30 {
				t.Fatalf("%d messages, %v", len(got.Messages), err)
			}
			least = min(least, to.TotalAlloc-from.TotalAlloc)
		}
		return least
	}
	small := work(contentsWith(t, batchBetween(0, 100, room)), newBatch(100), math.MaxUint64)
	large := contentsWith(t, batchBetween(0, 100_000, room))
	for _, before := range []uint64{math.MaxUint64, 50_000, 100} {
		if got := work(large, newBatch(100_000), before); got > 2*small {
			t.Errorf("a page before %d costs %d bytes in a large room, and %d in a small one", before, got, small)
		}
	}
	head := batchBetween(0, 100_000, room)
	for i := range head.keys[:99_000] {
		head.keys[i] |= math.MaxUint32 // a look at such a record panics
	}
	work(&contents{first: 1}, head, math.MaxUint64)
}
