package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestStatsShowRequestsThatWaitForTheBudget(t *testing.T) {
	var plain Style
	f := func(s *pushdapi.Stats, want string) {
		t.Helper()
		_, rest, _ := strings.Cut(strings.Join(Stats(s, false, plain), "\n"), "publish budget")
		got, _, _ := strings.Cut(rest, "\n")
		if strings.TrimSpace(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(&pushdapi.Stats{}, "")
	f(&pushdapi.Stats{PublishWaiting: 1}, "1 request waiting")
	f(Sum([]*pushdapi.Stats{{PublishWaiting: 2}, {PublishWaiting: 3}}), "5 requests waiting")
}
