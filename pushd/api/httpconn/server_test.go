package httpconn

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func isSend(path string) bool { return path == "/v1/send" }

func serveOurs(s *http.Server, l net.Listener) (stop func()) {
	p := New(s, isSend)
	go p.Serve(l, nil)
	return func() { p.Shutdown(context.Background()) }
}

func serveNetHTTP(s *http.Server, l net.Listener) (stop func()) {
	go s.Serve(l)
	return func() { s.Close() }
}

// answersTo serves h, by serve, and returns what one connection gets for requests
// that arrive in pieces.
func answersTo(t *testing.T, h http.Handler, serve func(*http.Server, net.Listener) (stop func()), requests []string, r *rand.Rand) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: h, IdleTimeout: time.Minute}
	defer serve(s, l)()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var out strings.Builder
	in := bufio.NewReader(c)
	sent := 0
	for i, text := range requests {
		for ahead := i + 1 + r.IntN(5)/4; sent < min(ahead, len(requests)); sent++ { // one in five before it is asked for
			for b := []byte(requests[sent]); len(b) > 0; {
				n := min(len(b), 1+r.IntN(9000))
				if _, err := c.Write(b[:n]); err != nil {
					break
				}
				b = b[n:]
			}
		}
		method, _, _ := strings.Cut(text, " ")
		resp, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			t.Fatal(err)
		}
		if resp.Close { // a reset may cut what it says
			fmt.Fprintln(&out, resp.Status)
			break
		}
		body, err := io.ReadAll(resp.Body)
		resp.Header.Del("Date")
		resp.Header.Del("Content-Length") // long answers may be chunked
		fmt.Fprintln(&out, resp.Status, resp.Header, string(body), err)
	}
	return out.String()
}

// TestServeAnswersAsNetHTTP sends the same to both, cut anywhere.
func TestServeAnswersAsNetHTTP(t *testing.T) {
	var short atomic.Int32
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, ok := w.(*Response); ok {
			short.Add(1)
		}
		b, err := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "text/plain")
		if len(b)%7 == 0 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, r.Method, r.URL, r.Host, r.Header, len(b), bytes.Count(b, []byte("x")), err, r.RemoteAddr != "")
		clear(r.Header)
	})
	r := rand.New(rand.NewPCG(testsize.Seed(t), 0))
	for range 60 {
		requests := make([]string, 20)
		for i := range requests {
			body := strings.Repeat("x", r.IntN([]int{10, 300, 5000}[r.IntN(3)]))
			line, more := "POST /v1/send", ""
			switch r.IntN(12) {
			case 0:
				line = "POST /v1/send?wait=1"
			case 1:
				line = "GET /v1/users/a"
			case 2:
				line = "POST /v1/sender"
			case 5:
				more = fmt.Sprintf("Content-Length: %d\r\n", len(body))
			case 6:
				requests[i] = fmt.Sprintf("POST /v1/send HTTP/1.1\r\nHost: gw-1\r\nTransfer-Encoding: chunked\r\n\r\n%x;a=b\r\nx%s\r\n0\r\nTrailer: 1\r\n\r\n", len(body)+1, body)
				continue
			case 3:
				more = "Expect: nothing\r\n"
			case 4:
				more = "X-Long: " + strings.Repeat("y", 4000) + "\r\n"
			}
			requests[i] = fmt.Sprintf("%s HTTP/1.1\r\nHost: gw-1\r\n%sContent-Length: %d\r\n\r\n%s", line, more, len(body), body)
			if r.IntN(60) == 0 {
				requests[i] = []string{"POST /v1/send HTTP/1.1\r\nHost: a\r\nbad header\r\n\r\n", "POST /v1/send HTTP/1.1\r\nContent-Length: 1\r\n\r\nx",
					"POST /v1/send HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx",
					"POST /v1/send HTTP/1.1\r\nHost: gw-1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nx",
					"POST /v1/send HTTP/1.1\r\nHost: gw-1\r\nConnection: close\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"}[r.IntN(5)]
			}
		}
		want := answersTo(t, h, serveNetHTTP, requests, r)
		if got := answersTo(t, h, serveOurs, requests, r); got != want {
			t.Fatalf("answers\n%s\nwant\n%s", got, want)
		}
	}
	if short.Load() < 100 {
		t.Errorf("%d calls were answered without net/http", short.Load())
	}
}

// TestAnswerBeforeTheEnd: a node that stops answers the calls that it has taken.
func TestAnswerBeforeTheEnd(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var p *Server
	done := make(chan struct{})
	s := &http.Server{IdleTimeout: time.Minute}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		go func() { p.Shutdown(context.Background()); close(done) }()
		for { // until it does not listen, and closes what is idle
			c, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				break
			}
			c.Close()
		}
		io.WriteString(w, "last")
	})
	p = New(s, isSend)
	go p.Serve(l, nil)
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	in := bufio.NewReader(c)
	for answer := ""; answer != "last"; {
		io.WriteString(c, "POST /v1/send HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx")
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		answer = string(b)
	}
	<-done
}
