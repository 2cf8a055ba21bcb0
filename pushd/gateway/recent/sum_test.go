package recent

import (
	"slices"
	"testing"
	"testing/synctest"
)

func TestSumIsFoundAlthoughTwoNodesHadDifferentOrders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		g, groups := w.gateways[0], []string{"a", "b", "c"}
		var logs []Log
		trails := make([][]Position, len(groups))
		for i, group := range groups {
			logs = append(logs, g.Open(group))
			logs[i].Search(nil, func() {})
			w.settle()
			_, start, _ := logs[i].Start(0)
			trails[i] = []Position{start}
		}
		for n := range 90 {
			w.now++
			_, p := g.addTo([]byte(groups[n%3]), n, uint64(1+n))
			trails[n%3] = append(trails[n%3], *p)
		}
		f := func(a, b, c int, wantFound bool) {
			t.Helper()
			want := []Position{trails[0][a], trails[1][b], trails[2][c]}
			got := FindSum(logs, Sum{uint64(want[0] + want[1] + want[2]), 1<<40 - 1})
			if wantFound && !slices.Equal(got, want) || !wantFound && got != nil {
				t.Errorf("after %d, %d and %d messages: got %v, want %v", a, b, c, got, want)
			}
		}
		f(30, 30, 30, true)
		f(0, 0, 0, true)
		f(4, 3, 3, true)
		f(3, 3, 5, true)
		f(28, 25, 28, true)
		f(0, 30, 15, false)
	})
}

func TestSearchOlderCopiesWhatAnotherGatewayHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2)
		old, next := w.gateways[0], w.gateways[1]
		sum := Sum{uint64(old.start()), 1<<40 - 1}
		old.add(1)
		next.start()
		old.add(2)
		next.add(2)
		log := next.Of(room)
		joined := log.Now(0)
		if FindSum([]Log{log}, sum) != nil {
			t.Fatal("the new log has the position from the start")
		}
		log.SearchOlder(func() {})
		w.settle()
		found := FindSum([]Log{log}, sum)
		if found == nil || !log.Valid(joined) {
			t.Fatalf("found %v; its members' places are valid: %t", found, log.Valid(joined))
		}
		if got, ok := next.resume(found[0]); !ok || !slices.Equal(got, []int{1, 2}) {
			t.Errorf("the client gets %v", got)
		}
	})
}
