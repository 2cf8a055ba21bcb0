package publish

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowHosts is a transport whose hosts take some time for the TCP handshake and for the response.
type slowHosts map[string]struct {
	connect, respond time.Duration
	kept             bool // a request with a body gets an open connection
}

func (s slowHosts) RoundTrip(r *http.Request) (*http.Response, error) {
	wait := func(d time.Duration) error {
		select {
		case <-r.Context().Done():
		case <-time.After(d):
		}
		return context.Cause(r.Context())
	}
	trace := httptrace.ContextClientTrace(r.Context())
	if s[r.Host].kept && r.ContentLength > 0 {
		trace.GotConn(httptrace.GotConnInfo{Reused: true})
	} else {
		trace.ConnectStart("tcp", r.Host)
		trace.ConnectDone("tcp", r.Host, wait(s[r.Host].connect))
	}
	if err := wait(s[r.Host].respond); err != nil {
		return nil, err
	}
	return (&script{{200, `{"line":1,"delivered":1}`}}).RoundTrip(r)
}

func TestConnectTimeout(t *testing.T) {
	f := func(name string, hosts slowHosts, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got, err := New([]string{"http://a", "http://b"}, Options{Transport: hosts}).Send(t.Context(), Message{User: "ann"})
			if took := time.Since(began).Truncate(time.Second); err != nil || got.Delivered != 1 || took != want {
				t.Errorf("%s: %+v, %v after %v; want a delivery after %v", name, got, err, took, want)
			}
		})
	}
	f("a host is gone", slowHosts{"a": {connect: time.Hour}}, 2*time.Second)
	f("a slow network", slowHosts{"a": {connect: 5 * time.Second}, "b": {connect: 5 * time.Second}}, (2+4+5)*time.Second)
	f("a slow response", slowHosts{"a": {respond: 10 * time.Second}}, 10*time.Second)
	f("the host of a kept connection is gone", slowHosts{"a": {kept: true, connect: time.Hour, respond: time.Hour}}, 3*time.Second)
	f("a slow response on a kept connection", slowHosts{"a": {kept: true, respond: 10 * time.Second}}, 10*time.Second)
	f("no response", slowHosts{"a": {respond: time.Hour}}, 15*time.Second)
}

func TestExpiredMessageDoesNotResetConnectTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New([]string{"http://a"}, Options{Transport: slowHosts{"a": {connect: time.Hour}}})
		done := func(_ Result, err error) {
			if err == nil || strings.Contains(err.Error(), "within 2s") {
				t.Errorf("got %v; want the error of a longer attempt", err)
			}
		}
		tick := time.Tick(time.Second)
		for range 60 {
			p.Queue(t.Context(), Message{User: "ann"}, done)
			<-tick
		}
		p.Flush(t.Context())
	})
}
