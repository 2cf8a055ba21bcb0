package pushdapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestEraseSaysThatTheNodeDied(t *testing.T) {
	for _, sent := range []string{"", `{"messages":`} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if sent != "" {
				_, _ = w.Write([]byte(sent))
				w.(http.Flusher).Flush()
			}
			panic(http.ErrAbortHandler)
		}))
		defer server.Close()
		_, err := New(server.Listener.Addr().String(), Options{Timeout: time.Minute}).Erase(t.Context(), "ann")
		if err == nil || !strings.Contains(err.Error(), "before it reported the result") {
			t.Errorf("after %q: %v", sent, err)
		}
	}
}
