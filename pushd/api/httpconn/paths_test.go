package httpconn

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/httplimit"
	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

const (
	postHead = "POST /v1/send HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer secret\r\n"
	post     = postHead + "Content-Length: 2\r\n\r\nhi"
	chunked  = "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n"
)

// pathTest runs in virtual time, with requests either answered directly or lent to net/http.
type pathTest struct {
	*testing.T
	direct    bool
	published atomic.Int32
}

func (t *pathTest) server(h http.HandlerFunc) *Server {
	book := access.NewBook(filepath.Join(t.TempDir(), "tokens"), slog.New(slog.DiscardHandler))
	book.Replace([]keeperapi.Token{{Name: "shop", Role: keeperapi.RolePublish, Hash: keeperapi.HashToken("secret")}})
	p := New(&http.Server{Handler: book.Bearers(h)}, func(string) bool { return t.direct })
	t.Cleanup(func() { p.Shutdown(t.Context()) })
	return p
}

// publish stands for a handler that has to wait for the broker.
func (t *pathTest) publish(w http.ResponseWriter, r *http.Request) {
	_, err := io.ReadAll(r.Body)
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	select {
	case <-r.Context().Done():
		w.WriteHeader(http.StatusInternalServerError)
	case <-time.After(time.Millisecond):
		t.published.Add(1)
	}
}

func (t *pathTest) dial(p *Server, text string) net.Conn {
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	p.Take(server, nil)
	io.WriteString(client, text)
	return client
}

// sendAndClose returns when the server is done with a connection that sent a text and read nothing.
func (t *pathTest) sendAndClose(text string) {
	p := t.server(t.publish)
	t.dial(p, text).Close()
	p.await(t.Context())
}

// expect checks the status codes of all responses to a text, and when the server closes the connection.
func (t *pathTest) expect(text, statuses string, closedAfter time.Duration) {
	t.Helper()
	began := time.Now()
	c := t.dial(t.server(t.publish), text)
	c.SetReadDeadline(began.Add(time.Hour))
	responses, _ := io.ReadAll(c)
	var got []string
	for _, response := range strings.Split(string(responses), "HTTP/1.")[1:] {
		got = append(got, strings.Fields(response)[1])
	}
	if took := time.Since(began).Truncate(time.Second); strings.Join(got, " ") != statuses || took != closedAfter {
		t.Errorf("%q: got %v and a close after %v, want [%s] and %v", text, got, took, statuses, closedAfter)
	}
}

// postVariants are forms of one request that common HTTP clients send.
func postVariants() []string {
	with := func(header string) string { return strings.Replace(post, postHead, postHead+header, 1) }
	return []string{post, postHead + chunked, with("Connection: close\r\n"), with("Connection: Upgrade\r\nUpgrade: h2c\r\n"),
		with("Expect: 100-continue\r\n"), strings.Replace(post, "1.1", "1.0", 1)}
}

func TestBothPaths(t *testing.T) {
	f := func(name string, test func(*pathTest)) {
		for _, direct := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/direct=%t", name, direct), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { test(&pathTest{T: t, direct: direct}) })
			})
		}
	}
	f("close after a request", func(t *pathTest) {
		for _, request := range postVariants() {
			t.sendAndClose(request)
			n := t.published.Swap(0)
			if n != 1 {
				t.Errorf("%q was published %d times", request, n)
			}
		}
	})
	f("half-close after a request", func(t *pathTest) {
		for _, request := range postVariants() {
			c := newScript([]byte(request), 1000)
			t.server(t.publish).Take(c, nil)
			<-c.closed
			if !strings.Contains(c.written.String(), " 200 OK") {
				t.Errorf("%q got %q", request, &c.written)
			}
		}
	})
	f("close after pipelined requests", func(t *pathTest) {
		t.sendAndClose(post + postHead + chunked + post)
		if n := t.published.Load(); n != 3 {
			t.Errorf("%d of 3 requests were published", n)
		}
	})
	f("close after requests behind queries", func(t *pathTest) {
		const query = " /v1/users/a HTTP/1.1\r\nHost: a\r\n\r\n" // without a token, so that it is not counted
		t.sendAndClose("GET" + query + post + "HEAD" + query + post)
		if n := t.published.Load(); n != 2 {
			t.Errorf("%d of 2 requests were published", n)
		}
	})
	f("close within a body", func(t *pathTest) {
		t.sendAndClose(post[:len(post)-1])
		if t.published.Load() != 0 {
			t.Error("an incomplete request was published")
		}
	})
	f("upgrade keeps the token", func(t *pathTest) {
		for _, request := range postVariants() {
			successor, moved := t.server(t.publish), newScript(nil, 1)
			var old *Server
			old = t.server(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				old.Begin(func(_ net.Conn, early []byte) error {
					successor.Take(moved, early)
					return nil
				})
				PutBack(w, r, body)
			})
			io.Copy(io.Discard, t.dial(old, request))
			<-moved.closed
			n := t.published.Swap(0)
			if n != 1 || !strings.Contains(moved.written.String(), " 200 OK") {
				t.Errorf("%q was published %d times, with the response %q", request, n, &moved.written)
			}
		}
	})
	f("keep-alive", func(t *pathTest) { t.expect(post+postHead+chunked+post, "200 200 200", httplimit.Idle) })
	f("stalled head", func(t *pathTest) { t.expect(postHead, "", httplimit.Head) })
	f("stalled body", func(t *pathTest) {
		t.expect(post[:len(post)-1], "400", httplimit.Body)
		t.expect(postHead+strings.TrimSuffix(chunked, "0\r\n\r\n"), "400", httplimit.Body)
	})
	f("stalled body that no handler reads", func(t *pathTest) {
		t.expect("POST /v1/send HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n", "401", httplimit.Body)
		t.expect("GET /healthz HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n", "401", httplimit.Body)
	})
	f("conflicting framing", func(t *pathTest) {
		t.expect(postHead+"content-length: 3\r\n"+chunked+post, "200", 0)
		t.expect(strings.Replace(postHead, "1.1", "1.0", 1)+"Connection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n"+post, "200", 0)
	})
	f("unread response", func(t *pathTest) {
		p := t.server(t.publish)
		c := t.dial(p, post)
		ctx, cancel := context.WithTimeout(t.Context(), httplimit.Response+time.Second)
		defer cancel()
		p.await(ctx)
		_, err := c.Read(make([]byte, 1))
		if err != io.EOF {
			t.Errorf("the connection is still open: %v", err)
		}
	})
}

func TestRequestEndsAfterItsClientLeft(t *testing.T) {
	f := func(method string, derive func(context.Context) (context.Context, context.CancelFunc), want time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			test, began, ended := &pathTest{T: t}, time.Now(), make(chan struct{})
			p := test.server(func(_ http.ResponseWriter, r *http.Request) {
				ctx, cancel := derive(r.Context())
				defer cancel()
				<-ctx.Done()
				close(ended)
			})
			test.dial(p, strings.Replace(postHead, "POST", method, 1)+"\r\n").Close()
			<-ended
			if took := time.Since(began); took != want {
				t.Errorf("%s ended after %v, want %v", method, took, want)
			}
		})
	}
	f("GET", context.WithCancel, 0)
	f("DELETE", context.WithCancel, abandonedMax)
	f("POST", WhileConnected, 0)
}

// The limits apply to stalls, not to the whole time of a large transfer or a slow handler.
func TestSlowTransferThatMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const steps = 5
		test, piece := &pathTest{T: t}, make([]byte, httplimit.Step)
		p := test.server(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			time.Sleep(time.Hour)
			if r.Context().Err() == nil {
				w.Write(body)
			}
		})
		c := test.dial(p, fmt.Sprintf("%sContent-Length: %d\r\n\r\n", postHead, steps*len(piece)))
		for range steps {
			time.Sleep(httplimit.Body - time.Second)
			c.Write(piece)
		}
		for range steps {
			_, err := io.ReadFull(c, piece)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(httplimit.Response / 3)
		}
	})
}

func TestUnreadyServerClosesAfterEachResponse(t *testing.T) {
	for _, direct := range []bool{true, false} {
		synctest.Test(t, func(inner *testing.T) {
			t := &pathTest{T: inner, direct: direct}
			p := t.server(t.publish)
			p.Unready = func() bool { return true }
			began := time.Now()
			response, _ := io.ReadAll(t.dial(p, post))
			if !strings.Contains(string(response), "Connection: close") || t.published.Load() != 1 || time.Since(began) > time.Second {
				t.Errorf("direct %t: closed after %v, with %q", direct, time.Since(began), response)
			}
		})
	}
}
