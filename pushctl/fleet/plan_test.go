package fleet

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/canary"
)

func TestPlanIsJudgedLikeARollout(t *testing.T) {
	healthy := func() *pushdapi.Stats {
		return &pushdapi.Stats{At: time.Now(), Series: []pushdapi.Series{{SeriesKey: pushdapi.SeriesKey{Kind: pushdapi.SeriesOnline}, Counts: pushdapi.Numbers{90}}}}
	}
	f := func(lasts time.Duration, spoil func(s *pushdapi.Stats, since time.Time), want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got, err := settledVerdict(t.Context(), func(context.Context) ([]canary.Node, error) {
				is := healthy()
				if time.Since(began) < lasts {
					spoil(is, began)
				}
				return []canary.Node{changedNode(healthy(), is)}, nil
			}, func() {})
			if err != nil || got.Harm != want {
				t.Errorf("got %q and %v, want %q", got.Harm, err, want)
			}
		})
	}
	failure := func(kind, reason string) func(*pushdapi.Stats, time.Time) {
		return func(s *pushdapi.Stats, _ time.Time) {
			s.Series = append(s.Series, pushdapi.Series{SeriesKey: pushdapi.SeriesKey{Kind: kind, Reason: reason}, Counts: pushdapi.Numbers{10}, Users: pushdapi.Numbers{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}})
		}
	}
	problem := func(s *pushdapi.Stats, since time.Time) {
		s.Problems = []pushdapi.Problem{{Code: "backend_failing", Message: "status 401", Since: since}}
	}
	f(time.Hour, failure(pushdapi.RequestConnect, "claims"), `10 of 100 users cannot log in, with the reason "claims" (10 %, before 0 %)`)
	f(time.Hour, failure(pushdapi.RequestDeliver, "overflow"), `10 of 90 users lose messages, with the reason "overflow" (11.1 %, before 0 %)`)
	f(3*time.Second, failure(pushdapi.RequestConnect, "claims"), "")
	f(time.Hour, failure(pushdapi.RequestDelay, pushdapi.DelayTransit), "")       // one delay, as at the start of a node
	f(time.Hour, func(s *pushdapi.Stats, _ time.Time) { s.Dropped.S10 = 50 }, "") // for silent clients
	f(time.Hour, problem, "new problem backend_failing: status 401")
	f(10*time.Second, problem, "")
}
