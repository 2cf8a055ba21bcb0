package httpconn

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeRequestsShareMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		p := New(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := io.ReadAll(r.Body); errors.Is(err, ErrBusy) {
				w.WriteHeader(http.StatusTooManyRequests)
			} else if r.URL.RawQuery == "hold" {
				<-proceed
			}
		})}, isSend)
		p.Uploads = NewUploads(4 * bufferMax)
		defer p.Shutdown(t.Context())
		head := func(query, token string) string {
			return "POST /v1/send?" + query + " HTTP/1.1\r\nHost: a\r\nAuthorization: " + token + "\r\nContent-Length: 60000\r\n\r\n"
		}
		body := strings.Repeat("x", 60_000)
		start := func(text string) net.Conn {
			c, server := net.Pipe()
			p.Take(server, nil)
			go io.WriteString(c, text)
			synctest.Wait()
			return c
		}
		want := func(c net.Conn, status int, within time.Duration) {
			t.Helper()
			began := time.Now()
			r, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil || r.StatusCode != status || time.Since(began) > within {
				t.Fatalf("got %v, %v after %v, want %d", r, err, time.Since(began), status)
			}
		}
		request := head("", "busy") + body

		announced, stalled := start(request[:100]), start(request[:10_000])
		// net/http reads these two.
		huge := strings.Replace(head("hold", "busy"), "60000", "600000", 1) + strings.Repeat(body, 10)
		chunked := strings.Replace(head("hold", "busy"), "Content-Length: 60000", "Transfer-Encoding: chunked", 1) + "ea60\r\n" + body + "\r\n0\r\n\r\n"
		heldHuge, heldChunked := start(huge), start(chunked)
		time.Sleep(5 * time.Second) // nobody waits, so the upload keeps its memory
		if p.Uploads.all.bytes.TryAcquire(bufferMax + 1) {
			t.Fatal("a stalled upload is not counted")
		}
		want(start(request), 200, silenceMax)
		want(stalled, 429, 0)
		io.WriteString(stalled, request[10_000:]+request)
		want(stalled, 200, 0)
		io.WriteString(announced, request[100:])
		want(announced, 200, 0)

		held := start(head("hold", "busy") + body)
		quiet := start(head("", "quiet") + body[:10_000]) // may pause while the other caller waits
		for _, excess := range []string{request, huge, chunked} {
			want(start(excess), 429, waitMin)
		}
		io.WriteString(quiet, body[10_000:])
		want(quiet, 200, 0)
		close(proceed)
		want(held, 200, 0)
		want(heldHuge, 200, 0)
		want(heldChunked, 200, 0)
		synctest.Wait()
		if !p.Uploads.all.bytes.TryAcquire(4*bufferMax) || len(p.Uploads.callers) > 0 {
			t.Error("memory is still reserved")
		}
	})
}
