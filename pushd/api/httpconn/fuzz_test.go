package httpconn

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// script is a connection that delivers a text in pieces and then ends. It is also the listener that accepts it.
type script struct {
	net.Conn
	text     []byte
	piece    int
	written  bytes.Buffer
	writes   int
	closed   chan struct{}
	once     sync.Once
	accepted bool
}

func newScript(text []byte, piece int) *script {
	return &script{text: text, piece: piece, closed: make(chan struct{})}
}

func (s *script) Read(b []byte) (int, error) {
	if len(s.text) == 0 {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), s.piece)], s.text)
	s.text = s.text[n:]
	return n, nil
}

func (s *script) Write(b []byte) (int, error)    { s.writes++; return s.written.Write(b) }
func (s *script) Close() error                   { s.once.Do(func() { close(s.closed) }); return nil }
func (*script) SetReadDeadline(time.Time) error  { return nil }
func (*script) SetWriteDeadline(time.Time) error { return nil }
func (*script) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (*script) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (*script) Addr() net.Addr                   { return &net.TCPAddr{} }

func (s *script) Accept() (net.Conn, error) {
	if !s.accepted {
		s.accepted = true
		return s, nil
	}
	<-s.closed
	return nil, net.ErrClosed
}

// requestsIn returns the complete requests that a server finds in a text.
func requestsIn(text []byte, piece int, serve func(*http.Server, net.Listener) (stop func())) (found []string) {
	c := newScript(text, piece)
	defer serve(&http.Server{DisableGeneralOptionsHandler: true, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil {
			found = append(found, fmt.Sprintf("%s %s %s %q %q", r.Method, r.URL, r.Host, r.Header, body))
		} else {
			w.Header().Set("Connection", "close")
		}
	})}, c)()
	<-c.closed
	return found
}

// conflictingFraming matches a head that has Transfer-Encoding together with Content-Length or HTTP/1.0.
var conflictingFraming = regexp.MustCompile(`(?i)(\ncontent-length:|HTTP/1\.0).*(\n[^\r\n].*)*\ntransfer-encoding:|\ntransfer-encoding:.*(\n[^\r\n].*)*\ncontent-length:`)

// FuzzRequestBoundaries checks that no text makes the two servers see different requests, as smuggling would need.
func FuzzRequestBoundaries(f *testing.F) {
	const head, next = "POST /v1/send HTTP/1.1\r\nHost: a\r\n", "GET /hidden HTTP/1.1\r\nHost: a\r\n\r\n"
	for _, rest := range []string{
		"Content-Length: 1\r\n\r\nx", "content-length: 1\r\n\r\nx\r\n", "Content-Length: 01\r\n\r\nx", "Content-Length: +1\r\n\r\nx", "Content-Length:1\r\n\r\nx",
		"Content-Length : 1\r\n\r\nx", "Content-Length: 1\r\nContent-Length: 1\r\n\r\nx", "Content-Length: 1\r\nContent-Length: 34\r\n\r\nx", "Content-Length: 1\r\n 2\r\n\r\nx",
		"A: b\r\n Content-Length: 34\r\nContent-Length: 1\r\n\r\nx", "Content-Length: 1\n\nx", "A: b\n\nContent-Length: 1\r\n\r\nx", "A: b\rContent-Length: 1\r\n\r\nx",
		"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n1;a\r\nx\r\n00\r\nA: b\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n1\nx\r\n0\r\n\r\n",
		"Transfer-Encoding : chunked\r\nContent-Length: 1\r\n\r\nx", "Host: b\r\nContent-Length: 1\r\n\r\nx", "A: \x00\r\nContent-Length: 1\r\n\r\nx", "Content-Length: 4294967297\r\n\r\nx",
	} {
		f.Add([]byte(head+rest+next), uint8(255))
		f.Add([]byte(head+"Content-Length: 2\r\n\r\nyy"+head+rest+head+rest+next), uint8(2))
	}
	f.Fuzz(func(t *testing.T, text []byte, piece uint8) {
		got, want := requestsIn(text, 1+int(piece), serveOurs), requestsIn(text, 1+int(piece), serveNetHTTP)
		// After a trailer that ends with a bare LF, net/http looks for CR LF in the next request. Ours refuses the body.
		if len(got) < len(want) && !onlyCRLF(text) && bytes.Contains(bytes.ToLower(text), []byte("chunked")) {
			want = want[:len(got)]
		}
		// Ours ends the connection after a request with conflicting framing headers.
		if len(got) < len(want) && conflictingFraming.Match(text) {
			want = want[:len(got)]
		}
		if !slices.Equal(got, want) {
			t.Errorf("requests\n%s\nnet/http finds\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

func TestPipelinedResponsesShareAWrite(t *testing.T) {
	c := newScript(bytes.Repeat([]byte("POST /v1/send HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx"), 50), 1<<20)
	defer serveOurs(&http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}, c)()
	<-c.closed
	if n := strings.Count(c.written.String(), "HTTP/1.1 200"); n != 50 || c.writes != 1 {
		t.Errorf("%d responses in %d writes", n, c.writes)
	}
}

func TestShortBodyGetsAResponse(t *testing.T) {
	c := newScript([]byte("POST /v1/send HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nx"), 1000)
	defer serveOurs(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := io.ReadAll(r.Body)
		fmt.Fprint(w, err)
	})}, c)()
	<-c.closed
	if !strings.Contains(c.written.String(), io.ErrUnexpectedEOF.Error()) {
		t.Errorf("the response is %q", &c.written)
	}
}
