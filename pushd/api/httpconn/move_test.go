package httpconn

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
)

// TestChangesWaitForTheSwitch: what is changed while a node tells all to a successor
// is changed there, and once.
func TestChangesWaitForTheSwitch(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	asked := make(chan string, 2)
	s := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked <- r.Method })}
	c := New(s, isSend)
	go c.Serve(l, nil)
	defer c.Shutdown(t.Context())

	c.Pause()
	change, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer change.Close()
	io.WriteString(change, "PUT /v1/knobs/a HTTP/1.1\r\nHost: gw-1\r\nContent-Length: 3\r\n\r\nnew")
	if resp, err := http.Get("http://" + l.Addr().String()); err != nil || <-asked != "GET" {
		t.Fatalf("who only looks: %v, %v", resp, err)
	}
	given := make(chan string, 2)
	c.Begin(func(_ net.Conn, early []byte) error { given <- string(early); return nil })
	c.Resume()
	for text := range given {
		if strings.HasPrefix(text, "PUT /v1/knobs/a ") && strings.HasSuffix(text, "\r\n\r\nnew") {
			break
		}
	}
	if len(asked) > 0 {
		t.Errorf("the old process has answered %s", <-asked)
	}
}

// A connection moves between two requests, with the requests that were pipelined behind the last one.
func TestPipelinedRequestsMove(t *testing.T) {
	const send, get = "POST /v1/send HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx", "GET /a HTTP/1.1\r\nHost: a\r\n\r\n"
	for _, first := range []string{send, get} {
		var p *Server
		var given string
		p = New(&http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			p.Begin(func(_ net.Conn, early []byte) error { given = string(early); return nil })
		})}, isSend)
		c := newScript([]byte(first+send+get+"POST /v1"), 1000)
		p.Take(c, nil)
		<-c.closed
		p.Shutdown(t.Context())
		if given != send+get+"POST /v1" || strings.Count(c.written.String(), "HTTP/1.1 200") != 1 {
			t.Errorf("moved with %q after the responses %q", given, &c.written)
		}
	}
}
