package trend

import (
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestEndsAreTenMinutesApart(t *testing.T) {
	var trend Trend
	var now time.Time
	run := func(d time.Duration, users int64) []pushdapi.Activity {
		for end := now.Add(d); now.Before(end); now = now.Add(5 * time.Second) {
			trend = trend.Add(pushdapi.Activity{At: now, Users: users})
		}
		return trend.Ends()
	}
	if got := run(30*time.Second, 600); got[0].At.Sub(got[1].At) != 25*time.Second {
		t.Errorf("a new fleet has %+v", got)
	}
	if got := run(time.Hour, 600); got[0].At.Sub(got[1].At).Truncate(time.Minute) != span || len(trend.Past) > 12 {
		t.Errorf("got %+v of %d values", got, len(trend.Past))
	}
	now = now.Add(time.Hour) // all nodes are down
	if got := run(9*time.Minute, 90); got[0].Users != 90 || got[1].Users != 600 {
		t.Errorf("after a pause: %+v", got)
	}
	if got := run(2*time.Minute, 90); got[1].Users != 90 {
		t.Errorf("in the end: %+v", got)
	}
}
