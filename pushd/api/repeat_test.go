package api

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
)

// serveDirect serves h as a node does, and returns its address.
func serveDirect(t testing.TB, h http.Handler) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := httpconn.New(&http.Server{Handler: h}, func(path string) bool { return path == "/v1/send" || path == "/v1/publish" })
	s.DirectGet = func(path string) bool { return strings.HasSuffix(path, "/messages") }
	go s.Serve(l, nil)
	t.Cleanup(func() { s.Shutdown(context.Background()) })
	return l.Addr().String()
}

// responsesTo pipelines requests on one connection.
func responsesTo(t *testing.T, addr string, requests []string) string {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, strings.Join(requests, ""))
	var out strings.Builder
	in := bufio.NewReader(c)
	for range requests {
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Header.Del("Date")
		fmt.Fprintln(&out, resp.Status, resp.Header, string(body), err)
	}
	return out.String()
}

// Requests with a repeated head skip the handler, and get the responses that it would give.
func TestRepeatedSends(t *testing.T) {
	p := newRig(t)
	var calls atomic.Int32
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		p.mux.ServeHTTP(w, r)
	})
	var requests []string
	for i, body := range []string{`{"user":"bob","data":1}`, `{"user":"ann","data":2}`, `{"user":"nobody","data":3}`, `{"user":"bob"}`, `{"data":4}`, "\xff",
		`{"user":"bob","data":5}`, `{"users":["ann","bob","nobody"],"data":6}`, `{"group":"g","data":7}`, `{"user":"bob","data":"` + strings.Repeat("x", 3000) + `"}`} {
		head := "POST /v1/send HTTP/1.1\r\nHost: gw-1\r\n"
		if i == 6 {
			head += "X-Other: head\r\n"
		}
		requests = append(requests, fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", head, len(body), body))
	}
	plain := httptest.NewServer(h)
	defer plain.Close()
	want, direct := responsesTo(t, plain.Listener.Addr().String(), requests), serveDirect(t, h)
	calls.Store(0)
	if got := responsesTo(t, direct, requests); got != want {
		t.Fatalf("responses\n%s\nwant\n%s", got, want)
	}
	if int(calls.Load()) == len(requests) {
		t.Error("each request went through the handler")
	}
	for r := p.Receipts.Open(); r != nil; r = p.Receipts.Open() {
		defer r.Close()
	}
	want = responsesTo(t, plain.Listener.Addr().String(), requests[:3])
	if got := responsesTo(t, direct, requests[:3]); got != want || strings.Count(got, "429") != 3 {
		t.Errorf("a busy node answers\n%s\nwant\n%s", got, want)
	}
	p.Drain()
	if got := responsesTo(t, direct, requests[:3]); strings.Count(got, "503") != 3 {
		t.Errorf("a node that drains answers\n%s", got)
	}
}

func TestSendThatIsCancelledWhileItWaitsIsRefused(t *testing.T) {
	r := newRig(t)
	if err := r.Hold(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	w := httptest.NewRecorder()
	r.api.takeSend(ctx, w, []byte(`{"user":"bob","data":1}`), false, false, 0)
	if w.Code == http.StatusOK {
		t.Errorf("status %d with the body %q", w.Code, w.Body)
	}
}

func TestDirectGetsHaveTheResponsesOfNetHTTP(t *testing.T) {
	const get, send = "GET /v1/users/ann/messages", "POST /v1/send HTTP/1.1\r\nHost: gw-1\r\nContent-Length: 2\r\n\r\n{}"
	requests := []string{get + " HTTP/1.1\r\nHost: gw-1\r\n\r\n", send, send, get + "?n=x HTTP/1.1\r\nHost: gw-1\r\n\r\n", send,
		get + " HTTP/1.1\r\nHost: gw-1\r\nContent-Length: 3\r\n\r\nGET", get + " HTTP/1.1\r\nHost: gw-1\r\nContent-Length: 0\r\n\r\n",
		"GET /v1/users/ann/groups HTTP/1.1\r\nHost: gw-1\r\n\r\n"}
	mux := newRig(t).mux
	plain := httptest.NewServer(mux)
	defer plain.Close()
	if got, want := responsesTo(t, serveDirect(t, mux), requests), responsesTo(t, plain.Listener.Addr().String(), requests); got != want {
		t.Errorf("responses\n%s\nwant\n%s", got, want)
	}
}
