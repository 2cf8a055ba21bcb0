package feed

import (
	"fmt"
	"strings"
	"testing"
)

// The table keeps its contents while it frees memory.
func TestTableIsCompacted(t *testing.T) {
	f := newTable()
	want := map[uint64]string{}
	for i := range uint64(100_000) {
		user := i * 7 % 1000
		groups := strings.Fields([]string{"", "a", "b c", "d e f"}[i/1000%4] + fmt.Sprint(" g", i/10_000))
		if i%3 == 0 {
			groups = nil
		}
		f.set(user, groups)
		want[user] = fmt.Sprint(groups)
	}
	for user, groups := range want {
		if got := fmt.Sprint(f.of(user)); got != groups {
			t.Fatalf("user %d follows %s, want %s", user, got, groups)
		}
	}
	if len(f.lists) > 1<<17 {
		t.Errorf("%d words for %d users", len(f.lists), len(want))
	}
}
