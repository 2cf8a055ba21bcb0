package fleet

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestUpgradeWaitsForAReplica(t *testing.T) {
	stats := func(node string, ready bool) *pushdapi.Stats {
		return &pushdapi.Stats{Node: node, Inbox: &pushdapi.Inbox{Ready: ready, Stores: []pushdapi.Store{{Node: "gw-1", Copies: 3}}}}
	}
	if !hasReplica(stats("gw-1", true)) || hasReplica(stats("gw-4", true)) || hasReplica(&pushdapi.Stats{}) {
		t.Error("only gw-1 has a replica")
	}
	f := func(opensAfter, want time.Duration, wantErr bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := awaitStore(t.Context(), func(context.Context) (*pushdapi.Stats, error) {
				return stats("gw-1", time.Since(began) >= opensAfter), nil
			})
			if time.Since(began) != want || (err != nil) != wantErr {
				t.Errorf("returned %v after %s, want %s", err, time.Since(began), want)
			}
		})
	}
	f(3*time.Second, 3*time.Second, false)
	f(time.Hour, storeWait, true)
}
