package history

import (
	"fmt"
	"testing"
)

func TestQueriesSkipChunksAndMissNothing(t *testing.T) {
	r := newRig(t)
	r.Resize(4 << 20)
	const entries = 60_000
	fill := func(from, to int) {
		for i := from; i < to; i++ {
			r.add(Entry{Kind: Written, Flags: escaped}, fmt.Sprintf(`us\u0065r-%d`, i), fmt.Sprint("order-", i))
		}
		r.w.Flush()
	}
	find := func(to int) {
		for i := 0; i < to; i += 499 {
			for _, q := range []query{{ID: fmt.Sprint("order-", i)}, {User: fmt.Sprint("user-", i)}} {
				if got := r.find(q).Events; len(got) != 1 {
					t.Fatalf("%+v finds %+v", q, got)
				}
			}
		}
	}
	fill(0, entries/2)
	find(entries / 2)
	fill(entries/2, entries) // also into the chunk that the queries have read
	find(entries)

	read, all := 0, len(r.lists[successes].chunks)
	r.scan(successes, mayHave(r.seed, "order-7"), func([]byte) bool { read++; return true })
	if all < 30 || read > all/4 {
		t.Errorf("a query reads %d of %d chunks", read, all)
	}
}
