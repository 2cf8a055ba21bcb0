package api

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/security/browser"
	"github.com/pushfleet/pushfleet/pushd/api/httpconn"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/message"
)

// lineFor is a message with data of about n bytes.
func lineFor(user string, n int) string {
	return fmt.Sprintf(`{"user":"%s","data":{"type":"chat","from":"somebody","text":"%s"}}`, user, strings.Repeat("lorem ipsum ", n/12))
}

func BenchmarkParse200(b *testing.B) {
	line := []byte(lineFor("user-12345", 200))
	var s message.Message
	b.ReportAllocs()
	b.SetBytes(int64(len(line)))
	for b.Loop() {
		if err := message.Parse(line, &s); err != nil {
			b.Fatal(err)
		}
	}
}

// crowd logs in n users and returns a batch of lines to random ones.
func crowd(b testing.TB, r *rig, n, lines int) string {
	for i := range n {
		if _, err := r.Router.Login(fmt.Sprintf("user-%d", i), push.MakeHandle(0, uint8(i%2), uint32(i+10), 1), 0, nil); err != nil {
			b.Fatal(err)
		}
	}
	var text strings.Builder
	for range lines {
		text.WriteString(lineFor(fmt.Sprintf("user-%d", rand.IntN(n)), 160) + "\n")
	}
	return text.String()
}

// batchOf returns a function that handles n lines as if one read had brought
// them: parse, encode, route, post, settle.
func batchOf(t testing.TB, users, n int) (run func(), bytes int) {
	r := newRig(t)
	return r.batchOf(t, users, n)
}

func rigBatch(t testing.TB, users, n int) (r *rig, run func()) {
	r = newRig(t)
	run, _ = r.batchOf(t, users, n)
	return r, run
}

func (r *rig) batchOf(t testing.TB, users, n int) (run func(), bytes int) {
	r.FakeLoops.Quiet = true
	text := []byte(crowd(t, r, users, n))
	out, err := r.OpenStream(broker.Caller{}, true)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(out.Close)
	s := &stream{p: r.api, out: out, lineMax: 64 << 10, results: newResults(nil, out.Receipt, publishOptions{})}
	s.results.closed = true // no timer
	s.buf = make([]byte, len(text)+1)
	return func() {
		s.end, s.scanned = copy(s.buf, text), 0
		s.work(s.split)
	}, len(text)
}

func TestLinesAllocateNothing(t *testing.T) {
	run, _ := batchOf(t, 1000, 100)
	run()
	if n := testing.AllocsPerRun(20, run); n > 0 {
		t.Errorf("%v allocations per 100 lines, want none", n)
	}
}

// One iteration is one line; they come in batches of 100, as from a fast
// publisher.
func BenchmarkLine(b *testing.B) {
	run, bytes := batchOf(b, 10_000, 100)
	run()
	b.ReportAllocs()
	b.SetBytes(int64(bytes / 100))
	n := 0
	for b.Loop() {
		if n++; n%100 == 0 {
			run()
		}
	}
}

// The whole way over loopback TCP: lines in, counts out.
func BenchmarkStreamTCP(b *testing.B) {
	r := newRig(b)
	r.FakeLoops.Quiet = true
	const batch = 100
	text := crowd(b, r, 10_000, batch)
	srv := r.server(b)
	c, err := net.Dial("tcp", srv.Listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	go io.Copy(io.Discard, c) // ends with Close
	fmt.Fprintf(c, "POST /v1/publish?live=1 HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n")
	chunk := fmt.Appendf(nil, "%x\r\n%s\r\n", len(text), text)
	b.ReportAllocs()
	n := 0
	for b.Loop() {
		if n++; n%batch == 0 {
			if _, err := c.Write(chunk); err != nil {
				b.Fatal(err)
			}
		}
	}
	for r.Snapshot().Lines < uint64(n/batch*batch) {
	}
	io.WriteString(c, "0\r\n\r\n")
}

// One iteration is a POST /v1/send on a kept connection, without the kernel's part.
func BenchmarkSend(b *testing.B) { benchmarkRequest(b, "/v1/send") }

// BenchmarkBatchOfOne is BenchmarkSend with the request of the publisher libraries.
func BenchmarkBatchOfOne(b *testing.B) { benchmarkRequest(b, "/v1/publish?results=each") }

func benchmarkRequest(b *testing.B, target string) {
	r := newRig(b)
	r.FakeLoops.Quiet = true
	body := lineFor("bob", 200)
	c := &oneConn{left: b.N, closed: make(chan struct{}), request: fmt.Appendf(nil, "POST "+target+" HTTP/1.1\r\nHost: gw-1:7401\r\nUser-Agent: shop\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)}
	s := httpconn.New(&http.Server{Handler: browser.Keep(r.mux, nil, nil)}, func(string) bool { return true })
	defer s.Shutdown(b.Context())
	b.ReportAllocs()
	b.ResetTimer()
	s.Take(c, nil)
	<-c.closed
}

// oneConn is a connection on which the same request comes left times.
type oneConn struct {
	net.Conn
	closed  chan struct{}
	request []byte
	left    int
}

func (c *oneConn) Read(b []byte) (int, error) {
	if c.left == 0 {
		return 0, io.EOF
	}
	c.left--
	return copy(b, c.request), nil
}

func (*oneConn) Write(b []byte) (int, error)      { return len(b), nil }
func (*oneConn) SetReadDeadline(time.Time) error  { return nil }
func (*oneConn) SetWriteDeadline(time.Time) error { return nil }
func (*oneConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (c *oneConn) Close() error                   { close(c.closed); return nil }
