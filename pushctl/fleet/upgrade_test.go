package fleet

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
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
			err := awaitStore(t.Context(), stats("gw-1", true), func(context.Context) (*pushdapi.Stats, error) {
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

func TestUpgradeAndRestartWaitUntilTheReplicaIsInSync(t *testing.T) {
	stats := func(inSync bool) *pushdapi.Stats {
		return &pushdapi.Stats{Node: "gw-1", At: time.Now(), State: "serving", Checked: true,
			Inbox: &pushdapi.Inbox{Ready: true, Stores: []pushdapi.Store{{Node: "gw-1", Copies: 3}},
				State: &pushdapi.StoreState{Replicas: []pushdapi.ReplicaState{{Node: "gw-1", InSync: inSync}, {Node: "gw-2", InSync: true}}}}}
	}
	f := func(was, is *pushdapi.Stats, wantWait bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			err := awaitStore(t.Context(), was, func(context.Context) (*pushdapi.Stats, error) { return is, nil })
			if (err != nil) != wantWait {
				t.Errorf("upgrade: %v", err)
			}
		})
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { apptest.Answer(w, is) }))
		defer server.Close()
		node := pushdapi.New(server.URL, pushdapi.Options{Timeout: time.Minute})
		defer node.Close()
		if lacks := missing(t.Context(), node, was); (lacks != "") != wantWait {
			t.Errorf("restart: %q", lacks)
		}
	}
	f(stats(true), stats(false), true)
	f(stats(true), stats(true), false)
	f(stats(false), stats(false), false)
}
