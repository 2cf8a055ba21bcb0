//go:build linux

package outside

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/diagnosis/column"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

func TestEveryColumnIsSortedOrRefused(t *testing.T) {
	needsNode := []string{"peak", "drops", "lost", "silent", "handled"}
	known := slices.Concat(topOrders(), needsNode)
	if !slices.Equal(slices.Sorted(slices.Values(known)), slices.Sorted(slices.Values(column.Sortable()))) {
		t.Errorf("top sorts by %v, but top --pid knows %v: add the column to topOrders, or to needsNode", column.Sortable(), known)
	}
	s := newScene(live, 1).play(20, reading(3000, 1000))
	score := func(by string) float64 { return s.conns[1].score(s.tracker, topQuery{by: by, window: 10}) }
	for _, by := range topOrders() {
		if score(by) == 0 || by != column.Default && score(by) == score(column.Default) {
			t.Errorf("conn.score does not rank by %s", by)
		}
		head := strings.TrimSuffix(column.Find(by).Head, "/s")
		if by == "bytes" { // the kernel's queue is measured in bytes
			head = "QUEUED"
		}
		shown := func(c table.Column) bool { return strings.HasPrefix(c.Head, head) && !c.Wide }
		if !slices.ContainsFunc((&topDoc{By: by}).grid().Columns, shown) {
			t.Errorf("the table that is sorted by %s lacks that column", by)
		}
	}
}
