package keeperapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

func TestSilentKeeperDoesNotHideAnElection(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	electing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			_ = json.NewEncoder(w).Encode(Error{Code: CodeNoLeader, Message: "no leader"})
			return
		}
		_ = json.NewEncoder(w).Encode(Trust{Name: "fleet"})
	}))
	defer electing.Close()
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	c := NewClient([]string{electing.URL, silent.URL}, ClientOptions{Timeout: time.Minute})
	defer c.Close()
	if got, err := c.Trust(t.Context()); err != nil || got.Name != "fleet" {
		t.Errorf("got %+v, %v", got, err)
	}
}
