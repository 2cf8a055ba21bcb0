package pusher

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// startWith starts webhooks with a large queue and a back end of the test's own.
func startWith(t *testing.T, batches bool, respond transportFunc) *Webhooks {
	w := newWebhooks(&backEnd{t: t}, func(a *pusher.App) { a.WebhookBatch = batches })
	w.Transport = respond
	w.BytesMax = func() int64 { return 1 << 20 }
	w.Start()
	return w
}

func occupy(w *Webhooks, prefix string, channels int) {
	for i := range channels {
		w.Report(fmt.Sprint(marker, "shop:", prefix, i), true)
	}
}

func TestHangingChannelsDoNotDelayABurst(t *testing.T) {
	for _, batches := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var accepted atomic.Int64
			w := startWith(t, batches, func(r *http.Request) (*http.Response, error) {
				body, _ := io.ReadAll(r.Body)
				if bytes.Contains(body, []byte("hangs")) {
					<-r.Context().Done()
					return nil, r.Context().Err()
				}
				<-time.After(100 * time.Millisecond)
				accepted.Add(1)
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			})
			occupy(w, "hangs", 2*parallelMax)
			<-time.After(time.Minute)
			occupy(w, "works", 150)
			<-time.After(2 * time.Second)
			if f := w.Figures("shop"); f.Sent != 150 || f.Queued != 2*parallelMax || batches && accepted.Load() > 3 {
				t.Errorf("batches %v: %d requests, %+v", batches, accepted.Load(), f)
			}
		})
	}
}

func TestAnOverloadedBackEndGetsItsPauseAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int64
		w := startWith(t, false, func(*http.Request) (*http.Response, error) {
			if requests.Add(1) > 2 {
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			}
			return &http.Response{StatusCode: http.StatusServiceUnavailable, Header: http.Header{"Retry-After": {"600"}}, Body: http.NoBody}, nil
		})
		occupy(w, "first", 1)
		<-time.After(11 * time.Minute)
		occupy(w, "later", 1)
		<-time.After(8 * time.Minute)
		if requests.Load() != 2 {
			t.Errorf("%d requests during the pauses, want 2", requests.Load())
		}
		<-time.After(2 * time.Minute)
		if f := w.Figures("shop"); f.Sent != 2 {
			t.Errorf("%+v", f)
		}
	})
}
