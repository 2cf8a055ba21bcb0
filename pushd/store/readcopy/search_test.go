package readcopy

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
	"github.com/pushfleet/pushfleet/pushd/store/surplus"
)

// copyOf returns a copy whose message at position n has the nth subject. Every 64th message is large, so that searches
// read both single blocks and whole files.
func copyOf(t *testing.T, subjects []string, segmentLen int) *Copy {
	c := &Copy{client: &streams.Client{}, config: Config{Deletions: deletion.OrNone(nil)}, contents: contents{identity: 1, first: 1}}
	c.client.Log = slog.Default()
	c.tail.open = newBatch(0)
	for i, subject := range subjects {
		m := store.Message{Seq: uint64(i + 1), To: []byte("x")}
		if i%64 == 0 {
			m.Data = make([]byte, blockReadCost)
		}
		c.tail.open.add(subject, &m, time.Unix(1, 0))
		if (i+1)%segmentLen != 0 {
			continue
		}
		written, err := contentsOf(t, c.tail.open.encode())
		if err != nil {
			t.Fatal(err)
		}
		c.contents.segments = append(c.contents.segments, written.segments...)
		c.contents.advance()
		c.tail.open = newBatch(m.Seq)
	}
	return c
}

func positionsOf(search *surplus.Search) (positions []uint64) {
	for _, m := range search.Result() {
		positions = append(positions, m.Seq)
	}
	return positions
}

func TestWalkFindsWhatAFullSearchFinds(t *testing.T) {
	a, b := subjectsWithOneHash()
	found := 0
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		subjects := make([]string, 2000)
		for i := range subjects {
			subjects[i] = []string{a, a, b, fmt.Sprint("early and late ", i/150%7), fmt.Sprint("user ", random.IntN(100))}[random.IntN(5)]
		}
		c := copyOf(t, subjects, 50+int(seed)*100)
		limit := func() surplus.Limit {
			return surplus.Limit{Keep: []int32{1, 4, 40, 600}[random.IntN(4)], Upto: random.Uint64N(2001)}
		}
		for range 30 {
			rule := surplus.Rule{{Keep: limit().Keep, Upto: surplus.Always}, limit()}[:1+random.IntN(2)]
			deleted := []surplus.Rule{nil, {limit()}, rule.Until(limit().Upto)}[random.IntN(3)]
			c.contents.first = 1 + random.Uint64N(100)
			upto := 2000 - random.Uint64N(300)
			got, want := surplus.NewSearch(rule, deleted, nil), surplus.NewSearch(rule, deleted, nil)
			for seq := upto; seq >= c.contents.first; seq-- {
				want.Add(subjects[seq-1], surplus.Message{Seq: seq}, false)
			}
			if err := c.walk(t.Context(), 1, upto, got); err != nil || !slices.Equal(positionsOf(got), positionsOf(want)) {
				t.Fatalf("seed %d, rule %v, deleted %v: %d messages and %v, want %d", seed, rule, deleted, len(got.Result()), err, len(want.Result()))
			}
			found += len(got.Result())
		}
	}
	if found == 0 {
		t.Error("no search has found a surplus")
	}
}

func TestWalkReadsNoSegmentWithoutNewSurplus(t *testing.T) {
	c := copyOf(t, []string{
		"user", "quiet room", "quiet room", "quiet room", "busy room",
		"a", "b", "c", "busy room", "busy room",
		"user", "busy room",
	}, 5)
	rule := surplus.Rule{{Keep: 2, Upto: surplus.Always}}
	if err := c.walk(t.Context(), 1, 10, surplus.NewSearch(rule, nil, nil)); err != nil {
		t.Fatal(err)
	}
	c.contents.segments[0].file.Close()
	search := surplus.NewSearch(rule, rule.Until(10), nil)
	if err := c.walk(t.Context(), 1, 12, search); err != nil || !slices.Equal(positionsOf(search), []uint64{9}) {
		t.Errorf("got %v and %v, want position 9", positionsOf(search), err)
	}
}
