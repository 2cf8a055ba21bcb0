package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

func TestStatsTellOfLinks(t *testing.T) {
	got := strings.Join(statsLinks(&pushdapi.Stats{Links: []pushdapi.Link{
		{Node: "gw-2", Queued: 1200, WaitSeconds: 1.5, Out: pushdapi.Windows{S1: 10, S10: 20, S100: 30}},
		{Node: "gw-3", Silent: true},
	}}), "\n")
	for _, want := range []string{"to gw-2", "1,200", "oldest 1.5", "to gw-3", "not responding"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}

func TestSlowLinksAreNamed(t *testing.T) {
	got := SlowLinks("a", []pushdapi.Link{{Node: "b", Queued: 3, WaitSeconds: 0.01}, {Node: "c", Queued: 1200, WaitSeconds: 2}, {Node: "d", Silent: true}})
	if len(got) != 2 || !strings.Contains(got[0], "a → c: 1,200 queued") || !strings.Contains(got[1], "a → d: no response") {
		t.Errorf("%q", got)
	}
}

func TestWhoCannotReachItsNeighboursIsNotCalledHealthy(t *testing.T) {
	noStore := []pushdapi.Problem{{Code: pushdapi.ProblemStoreUnavailable, Message: "the store is not open"}}
	for want, s := range map[string]*pushdapi.Stats{
		"no store":                 {Inbox: &pushdapi.Inbox{}, Problems: noStore},
		"7 since start, 2 refused": {Inbox: &pushdapi.Inbox{Stored: 7, Refused: 2}, Problems: noStore},
		"link silent":              {Links: []pushdapi.Link{{Silent: true}}},
		"back end fails":           {Events: &pushdapi.Events{Failing: "it answers 500"}},
	} {
		s.Problems = health.Evaluate(s)
		if got := strings.Join(Stats(s, false, Style{}), "\n"); !strings.Contains(got, want) || strings.Contains(got, "healthy") {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
}
