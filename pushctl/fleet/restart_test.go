package fleet

import (
	"context"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestRestartDrainsNobodyIntoANewLockout(t *testing.T) {
	healthy := &pushdapi.Stats{}
	lockedOut := &pushdapi.Stats{Impact: &pushdapi.Impact{Incidents: []pushdapi.Incident{
		{Code: "connects_refused", Severity: pushdapi.SeverityCritical, Message: "30 users cannot log in"}}}}
	f := func(atFirst *pushdapi.Stats, lasts time.Duration, want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			r := restart{plan: &plan{Options: &app.Options{Env: &app.Env{Err: io.Discard}}, were: []*pushdapi.Stats{atFirst}}, wait: 2 * time.Minute}
			began := time.Now()
			err := r.awaitLogins(t.Context(), func(context.Context) (*pushdapi.Stats, error) {
				if time.Since(began) < lasts {
					return lockedOut, nil
				}
				return healthy, nil
			})
			if got := fmt.Sprint(time.Since(began).Round(time.Minute), " ", err); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
	f(healthy, 0, "0s <nil>")
	f(healthy, time.Minute, "1m0s <nil>")
	f(healthy, time.Hour, "2m0s not drained, because 30 users cannot log in: see pushctl status")
	f(lockedOut, time.Hour, "0s <nil>")
}
