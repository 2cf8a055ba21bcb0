package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
)

const toBob = `{"user":"bob","data":1}` + "\n"

// expectSilence fails if the node has written anything. A busy machine can only make it miss a fault.
func (s *rawStream) expectSilence() {
	s.t.Helper()
	_ = s.SetReadDeadline(time.Now().Add(2 * resultsEvery))
	if b, err := s.br.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
		s.t.Fatalf("got %q, %v before the end of the body", b, err)
	}
	_ = s.SetReadDeadline(time.Now().Add(time.Minute))
}

func lastResult(t *testing.T, sc *bufio.Scanner) (last pushdapi.PublishResult, before int) {
	t.Helper()
	for last = next(t, sc); !last.Done; last = next(t, sc) {
		before++
	}
	return last, before
}

func TestNoResponseBeforeTheBodyHasEnded(t *testing.T) {
	f := func(target, head string, lines, wantBefore int) {
		t.Run(fmt.Sprint(target, " ", head, lines), func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			first := "bad\n" + strings.Repeat(toBob, lines)
			write, end := (*rawStream).chunk, "0\r\n\r\n"
			if head == "" {
				head, write, end = fmt.Sprintf("Content-Length: %d\r\n", len(first+toBob)), (*rawStream).write, ""
			}
			s := dialTarget(t, "tcp", serveDirect(t, r.mux), target, head)
			write(s, first)
			if end != "" {
				until(t, "a stream is published as it arrives", func() bool { return r.Snapshot().Published == uint64(lines) })
			}
			s.expectSilence()
			write(s, toBob)
			s.write(end)
			if last, before := lastResult(t, s.response()); last.Delivered != uint64(lines+1) || before < wantBefore {
				t.Errorf("%+v after %d other results", last, before)
			}
		})
	}
	const chunked = "Transfer-Encoding: chunked\r\n"
	for _, lines := range []int{1, 4000, 12_000} { // answered directly, by net/http, and beyond bufferFree
		for _, version := range []string{" HTTP/1.1", " HTTP/1.0"} {
			f(version, "", lines, 1)
			f("?live=1&results=each"+version, "", lines, lines+2)
		}
	}
	f("?results=refused HTTP/1.1", chunked+"X-Forwarded-For: 192.0.2.1\r\n", 100, 1)
	f("?results=each HTTP/1.1", chunked+"Via: 1.1 proxy\r\n", 100, 102)
	f("?live=0 HTTP/1.1", chunked, 100, 1)
	f(" HTTP/1.1", chunked, 100, 1)
}

func TestStreamStaysLiveBehindAProxyOnRequest(t *testing.T) {
	s := dialTarget(t, "tcp", serveDirect(t, newRig(t).mux), "?live=1&results=each HTTP/1.1", "Transfer-Encoding: chunked\r\nX-Forwarded-For: 192.0.2.1\r\n")
	sc := s.response()
	if s.chunk(toBob); next(t, sc).Line != 1 {
		t.Error("no result for the first line")
	}
}

// smallWrites sends a body in pieces, so that a proxy has received only a part when the response could begin.
type smallWrites struct{ io.Reader }

func (s smallWrites) Read(b []byte) (int, error) { return s.Reader.Read(b[:min(len(b), 333)]) }

// silentProxy forwards to the rig, and adds no header.
func silentProxy(t *testing.T, r *rig) *httptest.Server {
	target := &url.URL{Scheme: "http", Host: serveDirect(t, r.mux)}
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }})
	t.Cleanup(proxy.Close)
	return proxy
}

func TestStreamOfPushctlLosesNothingBehindAProxy(t *testing.T) {
	t.Parallel()
	const lines = 20_000
	p := pushdapi.New(silentProxy(t, newRig(t)).Listener.Addr().String(), pushdapi.Options{}).Publish(t.Context(), false, nil)
	for range lines {
		if err := p.Send(&pushdapi.Send{User: "bob", Data: []byte("1")}); err != nil {
			t.Fatal(err)
		}
	}
	if last, err := p.Close(); err != nil || last.Delivered != lines || last.Error != "" {
		t.Errorf("the last result is %+v, %v", last, err)
	}
}

func TestProxyOfNetHTTPChangesNoMessage(t *testing.T) {
	f := func(query string, lines int, sized bool) {
		t.Helper()
		r := newRig(t)
		proxy := silentProxy(t, r)
		data := func(i int) string { return strings.Repeat(fmt.Sprint(i, ";"), 50) }
		var body strings.Builder
		for i := range lines {
			fmt.Fprintf(&body, `{"user":"bob","data":"%s"}`+"\n", data(i))
		}
		request, _ := http.NewRequest("POST", proxy.URL+"/v1/publish"+query, smallWrites{strings.NewReader(body.String())})
		if sized {
			request.ContentLength = int64(body.Len())
		}
		resp, err := proxy.Client().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		last, _ := lastResult(t, bufio.NewScanner(resp.Body))
		seen := r.FakeLoops.Seen()
		if last.Error != "" || len(seen) != lines {
			t.Fatalf("%q, sized %t: %d of %d messages arrived: %+v", query, sized, len(seen), lines, last)
		}
		for i, got := range seen {
			if !strings.HasSuffix(got, `"data":"`+data(i)+`"}`) {
				t.Fatalf("%q, sized %t: message %d is %s", query, sized, i, got)
			}
		}
	}
	for _, sized := range []bool{true, false} {
		f("?results=each", 900, sized)
		f("?results=each", 3000, sized)
		f("", 3000, sized)
	}
}

func TestRefusedStreamIsReadToItsEnd(t *testing.T) {
	r := newRig(t)
	addr, body := serveDirect(t, r.mux), strings.Repeat(toBob, 50_000)
	f := func(query string, want int) {
		t.Helper()
		s := dialTarget(t, "tcp", addr, query+" HTTP/1.1", fmt.Sprintf("Content-Length: %d\r\n", len(body)+1))
		s.write(body)
		s.expectSilence()
		s.write("\n")
		if resp, err := http.ReadResponse(s.br, nil); err != nil || resp.StatusCode != want || resp.Close || len(r.FakeLoops.Seen()) > 0 {
			t.Errorf("%s: %+v, %v", query, resp, err)
		}
	}
	f("?live=yes", http.StatusBadRequest)
	r.Drain()
	f("", http.StatusServiceUnavailable)
	f("?results=each", http.StatusServiceUnavailable)
}

func TestHeldResultsAreLimited(t *testing.T) {
	r := newRig(t)
	r.api.buffers.max = 2 * heldBlock
	const lines = 30_000
	s := dialTarget(t, "tcp", serveDirect(t, r.mux), "?results=each HTTP/1.1", fmt.Sprintf("Content-Length: %d\r\n", lines*len(toBob)))
	s.write(strings.Repeat(toBob, lines))
	last, results := lastResult(t, s.response())
	size := results * len(`{"line":10000,"delivered":1}`)
	if last.Error != fullText || results != len(r.FakeLoops.Seen()) || last.Lines != uint64(results) || size < bufferFree || size > 2*bufferFree {
		t.Errorf("%+v after %d results, and %d messages arrived", last, results, len(r.FakeLoops.Seen()))
	}
	until(t, "the memory is free", func() bool { return r.api.buffers.used.Load() == 0 })
}

func TestBatchesKeepTheirConnection(t *testing.T) {
	s := dialTarget(t, "tcp", serveDirect(t, newRig(t).mux), " HTTP/1.1", "Content-Length: 0\r\n")
	for _, lines := range []int{1, 1, 2, 2500, 1, 4000, 12_000, 1} {
		sc := s.response()
		lastResult(t, sc)
		if sc.Scan() {
			t.Fatalf("%s after the last line", sc.Text())
		}
		s.write(fmt.Sprintf("POST /v1/publish?results=each HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", lines*len(toBob), strings.Repeat(toBob, lines)))
	}
	if last, before := lastResult(t, s.response()); last.Delivered != 1 || before != 1 {
		t.Errorf("%+v after %d results", last, before)
	}
}

func TestGoLibrariesKeepTheirConnection(t *testing.T) {
	var dials atomic.Int32
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		dials.Add(1)
		return new(net.Dialer).DialContext(ctx, network, addr)
	}}
	defer transport.CloseIdleConnections()
	base, options := "http://"+serveDirect(t, newRig(t).mux), publish.Options{Transport: transport}
	publisher, api := publish.New([]string{base}, options), backend.NewAPI(base, options)
	for i := range 100 {
		m := publish.Message{User: "bob", Data: i, ID: fmt.Sprint(i, "<é")}
		if result, err := publisher.Send(t.Context(), m); err != nil || result.Delivered != 1 {
			t.Fatal(result, err)
		}
		_ = publisher.Flush(t.Context()) // until the end of the response
		if _, err := api.Broadcast(t.Context(), publish.Message{Data: i}); err != nil {
			t.Fatal(err)
		}
	}
	if dials.Load() > 10 { // net/http gives a connection up if its own goroutines are slow
		t.Errorf("%d connections for 200 requests", dials.Load())
	}
}

// The libraries give up on a request after 15 s, so a slow batch must report its progress.
func TestSlowBatchReportsItsFirstResults(t *testing.T) {
	for _, padding := range []int{0, 100_000, 2 * bufferFree} {
		r := newRig(t)
		r.FakeLoops.Hold = true
		body := `{"user":"nobody","data":1}` + "\n" + toBob + strings.Repeat("\n", padding)
		s := dialTarget(t, "tcp", serveDirect(t, r.mux), "?results=each&wait=30s HTTP/1.1", fmt.Sprintf("Content-Length: %d\r\n", len(body)))
		s.write(body)
		sc := s.response()
		if first := next(t, sc); first.Line != 1 || first.Absent != 1 {
			t.Errorf("first result %+v", first)
		}
		until(t, "the loop has the second message", func() bool { return len(r.FakeLoops.Seen()) == 1 })
		r.FakeLoops.ReleaseHeld()
		if second := next(t, sc); second.Line != 2 || second.Delivered != 1 || !next(t, sc).Done || sc.Scan() || sc.Err() != nil {
			t.Errorf("second result %+v, %v", second, sc.Err())
		}
	}
}

func TestBatchWithoutMemoryIsBusy(t *testing.T) {
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/publish", io.MultiReader(strings.NewReader(toBob), iotest.ErrReader(httpconn.ErrBusy)))
	r.ContentLength = 10_000
	rig := newRig(t)
	if rig.mux.ServeHTTP(w, r); w.Code != http.StatusTooManyRequests || len(rig.FakeLoops.Seen()) > 0 {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
