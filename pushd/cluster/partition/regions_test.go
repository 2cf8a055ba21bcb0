package partition

import (
	"fmt"
	"testing"
)

func TestPinnedNamesHaveThePartitionsOfTheirRegion(t *testing.T) {
	pins := Pins{{Prefix: "eu:", Region: RegionsMax - 1}, {Prefix: "us:", Announced: true}}
	used := map[ID]bool{}
	for i := range 200_000 {
		group, eu, us := i%2 == 0, fmt.Append(nil, "eu:", i), fmt.Append(nil, "us:", i)
		pinned := pins.NameOf(group, eu)
		used[pinned.Partition()] = true
		if r, ok := pinned.Partition().Region(); !ok || r != RegionsMax-1 || pinned.Partition() > Last || pinned.IsUser() == group {
			t.Fatalf("%s is %x in partition %d", eu, pinned, pinned.Partition())
		}
		if plain := NameOf(group, us); plain.Partition() >= Count || pins.NameOf(group, us) != plain || pins.Pinned(group, us) != plain.In(0) {
			t.Fatalf("%s, whose pin is only announced, is %x", us, pins.NameOf(group, us))
		}
	}
	if len(used) != PerRegion || pins.Pinned(false, []byte("eu")) != 0 {
		t.Errorf("%d partitions are used", len(used))
	}
}
