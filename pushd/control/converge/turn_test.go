package converge

import (
	"strings"
	"testing"
	"time"
)

func TestNodesTakeTurnsByName(t *testing.T) {
	f := func(node, others string, want time.Duration) {
		t.Helper()
		if got := Turn(node, strings.Fields(others)); got != want {
			t.Errorf("%s among %s: got %s, want %s", node, others, got, want)
		}
	}
	f("a", "", time.Second)
	f("a", "c b", time.Second)
	f("c", "d b a", 7*time.Second)
	f("k", "a b c d e f g h i j", time.Second)
}
