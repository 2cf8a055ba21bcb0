package ask_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
)

func TestAskWithoutLinks(t *testing.T) {
	f := func(expected []string, wait bool, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			a, begin := ask.New("a", nil), time.Now()
			a.Expected = func() ([]string, bool) { return expected, wait }
			_, silent := a.Ask(t.Context(), "?")
			if took := time.Since(begin).Truncate(100 * time.Millisecond); !slices.Equal(silent, expected) || took != want {
				t.Errorf("silent nodes %v after %v, want %v after %v", silent, took, expected, want)
			}
		})
	}
	f(nil, true, 0) // a lone node
	f([]string{"b", "c"}, true, 2*time.Second)
	f([]string{"b", "c"}, false, 0) // a node that is leaving
}
