package pushdapi

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// delays is a node that takes a time for each path.
type delays map[string]time.Duration

func (d delays) RoundTrip(r *http.Request) (*http.Response, error) {
	select {
	case <-time.After(d[r.URL.Path]):
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

func TestNodeThatIsAliveGetsTheFullTimeout(t *testing.T) {
	f := func(node delays, ok bool, want time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			c := New("localhost", Options{AliveTimeout: time.Second})
			c.http.Transport = node
			begin := time.Now()
			_, err := c.User(t.Context(), "u")
			if took := time.Since(begin); (err == nil) != ok || took != want {
				t.Errorf("%v: %v after %v", node, err, took)
			}
		})
	}
	f(delays{"/v1/users/u": 3 * time.Second}, true, 3*time.Second)
	f(delays{"/v1/users/u": time.Hour, "/v1/version": time.Hour}, false, time.Second)
}
