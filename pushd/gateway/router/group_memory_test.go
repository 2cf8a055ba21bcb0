package router

import (
	"fmt"
	"runtime"
	"testing"
	"unsafe"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// Each group has a member and a log, as with the client libraries. The test does not run in parallel, because it
// measures the heap.
func TestIdleGroupsNeedNoHeap(t *testing.T) {
	groups := testsize.Pick(1_000_000, 100_000)
	b := newBench(t, 100, "groups.max", fmt.Sprint(groups), "replay.position_ttl", "0s")
	defer b.close()
	before := liveHeap()
	indexes := make([]uint32, groups)
	for i := range indexes {
		name := fmt.Sprint("user:", i)
		index, err := b.GroupJoin(name, i%4)
		if err != nil {
			t.Fatal(err)
		}
		indexes[i] = index
		b.Logs.Groups.Open(name, true)
	}
	b.pass(60_000)
	heap, mapped := (liveHeap()-before)/int64(groups), b.MemoryBytes()/int64(groups)
	if heap > 8 || mapped > 280 || unsafe.Sizeof(group{}) != 24 {
		t.Errorf("a group takes %d bytes of heap and %d outside it", heap, mapped)
	}
	for i, index := range indexes {
		if got := b.GroupName(index); got != fmt.Sprint("user:", i) {
			t.Fatalf("group %d has the name %q", i, got)
		}
		b.GroupLeave(index, i%4)
	}
	for range 16 { // each call visits a part of the table
		b.pass(60_000)
	}
	if b.table.Len() != 0 || b.Logs.Groups.Len() != 0 || b.tallyFree.Live() != 0 {
		t.Errorf("%d rows, %d logs and %d tallies are left", b.table.Len(), b.Logs.Groups.Len(), b.tallyFree.Live())
	}
}

func (b *bench) pass(ms uint32) {
	b.now += ms
	b.Expire()
}
