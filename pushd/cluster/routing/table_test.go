package routing

import (
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

func TestTableBehavesLikeAMap(t *testing.T) {
	var got table[int]
	want, random := map[partition.ID]int{}, rand.New(rand.NewPCG(1, 0))
	for step := range 2000 {
		id := partition.Last - partition.ID(random.IntN(20))
		if _, ok := want[id]; ok != (got.find(id) != nil) {
			t.Fatalf("step %d: find(%d) = %v", step, id, got.find(id))
		}
		*got.add(id) += step
		want[id] += step
		for id, value := range got.all {
			if (value+step)%7 == 0 {
				got.remove(id)
			}
		}
		maps.DeleteFunc(want, func(_ partition.ID, value int) bool { return (value+step)%7 == 0 })
		if all := maps.Collect(got.all); !maps.Equal(all, want) {
			t.Fatalf("step %d: %v, want %v", step, all, want)
		}
	}
}
