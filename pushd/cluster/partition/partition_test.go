package partition

import (
	"fmt"
	"slices"
	"testing"
)

func nodes(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("node-%04d", i))
	}
	return names
}

// Nodes of different releases must agree on these values.
func TestHashesAreFixed(t *testing.T) {
	got := fmt.Sprint(NameOf(false, []byte("ann")).Partition(), NameOf(true, []byte("ann")).Partition(), NameOf(true, nil).Partition(), Assign(nodes(3))[:8])
	if want := "165 10533 16381 [0 0 0 1 0 1 0 1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLoadIsEven(t *testing.T) {
	const users = 2_000_000
	perPartition := make([]int, Count)
	for i := range users {
		perPartition[NameOf(false, fmt.Append(nil, "user-", i)).Partition()]++
	}
	for _, n := range []int{1, 3, 24, 1000} {
		load := make([]int, n)
		for p, node := range Assign(nodes(n)) {
			load[node] += perPartition[p]
		}
		if mean := users / n; slices.Min(load) < mean*85/100 || slices.Max(load) > mean*115/100 {
			t.Errorf("%d nodes own %d to %d users, the mean is %d", n, slices.Min(load), slices.Max(load), mean)
		}
	}
}

func TestFewPartitionsMoveForANewNode(t *testing.T) {
	for _, n := range []int{3, 24, 100} {
		before, after, moved := Assign(nodes(n)), Assign(nodes(n+1)), 0
		for p := range Count {
			if before[p] != after[p] && int(after[p]) != n {
				moved++
			}
		}
		if moved > Count*3/100 {
			t.Errorf("%d partitions move between %d old nodes", moved, n)
		}
	}
}

func TestStandbysShareAFailedNodesPartitions(t *testing.T) {
	table, eligible, gained := Assign(nodes(10)), slices.Repeat([]bool{true}, 10), make([]int, 10)
	eligible[0] = false
	for p, home := range table {
		if owner := table.Owner(ID(p), eligible); home == 0 {
			gained[owner]++
		} else if owner != int(home) {
			t.Fatalf("partition %d has left its working node", p)
		}
	}
	if share := Count / 10 / 9; gained[0] != 0 || slices.Min(gained[1:]) < share*3/4 || slices.Max(gained) > share*5/4 {
		t.Errorf("the nodes gain %v", gained)
	}
}
