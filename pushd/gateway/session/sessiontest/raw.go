package sessiontest

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/session/conn"
	"github.com/pushfleet/pushfleet/pushd/gateway/wire/ws/wstest"
)

// Raw is a bare socket to the node, for clients that misbehave.
type Raw struct {
	T testing.TB
	net.Conn
	Reader *bufio.Reader
}

// Timeout is how long a client waits for the node.
const Timeout = 15 * time.Second

func (r *Rig) Raw() *Raw { return r.RawBuffer(0) }

// RawBuffer connects with a receive buffer of about so many bytes.
func (r *Rig) RawBuffer(bytes int) *Raw {
	r.T.Helper()
	d := net.Dialer{Timeout: 5 * time.Second, Control: func(_, _ string, c syscall.RawConn) (err error) {
		if bytes == 0 {
			return nil
		}
		if e := c.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, bytes)
		}); e != nil {
			return e
		}
		return err
	}}
	c, err := d.Dial("tcp", r.Addr)
	if err != nil {
		r.T.Fatal(err)
	}
	r.T.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(Timeout))
	return &Raw{T: r.T, Conn: c, Reader: bufio.NewReader(c)}
}

func (c *Raw) Read(b []byte) (int, error) { return c.Reader.Read(b) }

func (c *Raw) Send(s string) {
	c.T.Helper()
	if _, err := io.WriteString(c.Conn, s); err != nil {
		c.T.Fatal(err)
	}
}

// Rest reads until the node ends the connection.
func (c *Raw) Rest() string {
	c.T.Helper()
	b, err := io.ReadAll(c.Reader)
	if err != nil {
		c.T.Fatalf("after %.200q: %v", b, err)
	}
	return string(b)
}

// Response reads a response head; its body is a stream.
func (c *Raw) Response(status int) *http.Response {
	c.T.Helper()
	resp, err := http.ReadResponse(c.Reader, nil)
	if err != nil {
		c.T.Fatal(err)
	}
	if resp.StatusCode != status {
		c.T.Fatalf("status %s, want %d", resp.Status, status)
	}
	return resp
}

// Reset ends the connection with an RST.
func (c *Raw) Reset() {
	_ = c.Conn.(*net.TCPConn).SetLinger(0)
	c.Close()
}

// Request is a request for a transport, ready to be written.
func Request(p push.Proto, query string, headers ...string) string {
	switch p {
	case push.ProtoWS:
		headers = append(headers, "Upgrade: websocket", "Connection: Upgrade", "Sec-WebSocket-Version: 13",
			"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==")
	case push.ProtoSSE:
		headers = append(headers, "Accept: text/event-stream")
	case push.ProtoPoll:
		if !strings.Contains(query, "poll=") {
			query += "&poll=30"
		}
	}
	headers = append(headers, "Host: push.example", "", "")
	return fmt.Sprintf("GET /connect?%s HTTP/1.1\r\n%s", query, strings.Join(headers, "\r\n"))
}

// RawWS connects a WebSocket and reads the hello frame.
func (r *Rig) RawWS(query string) *Raw { return r.Raw().Upgrade(query) }

func (c *Raw) Upgrade(query string) *Raw {
	c.T.Helper()
	c.Send(Request(push.ProtoWS, query))
	c.Response(101)
	if f := c.Frame(); f.Op != wstest.Text || !strings.Contains(string(f.Payload), `"type":"hello"`) {
		c.T.Fatalf("first frame %d %q", f.Op, f.Payload)
	}
	return c
}

func (c *Raw) Frame() wstest.Reply {
	c.T.Helper()
	f, err := wstest.ReadFrame(c.Reader)
	if err != nil {
		c.T.Fatal(err)
	}
	return f
}

// Say sends a text message.
func (c *Raw) Say(s string) {
	c.T.Helper()
	c.Send(string(wstest.Frame(true, 0, wstest.Text, s)))
}

// ExpectClose reads the Close frame and the end of the connection.
func (c *Raw) ExpectClose(why push.CloseReason) {
	c.T.Helper()
	c.ExpectCloseFrame(why)
	_, _ = c.Write(wstest.Frame(true, 0, wstest.CloseOp, "")) // the node may have closed already
	if rest := c.Rest(); rest != "" {
		c.T.Fatalf("after the Close frame: %.200q", rest)
	}
}

// ExpectCloseFrame reads up to the Close frame, and does not answer it.
func (c *Raw) ExpectCloseFrame(why push.CloseReason) {
	c.T.Helper()
	f := c.Frame()
	for f.Op != wstest.CloseOp {
		f = c.Frame()
	}
	if len(f.Payload) < 2 || binary.BigEndian.Uint16(f.Payload) != why.Code() || string(f.Payload[2:]) != why.String() {
		c.T.Fatalf("close %q, want %d %s", f.Payload, why.Code(), why)
	}
}

// SmallSendBuffers makes the sockets of all connections take little.
func (r *Rig) SmallSendBuffers() {
	r.T.Helper()
	r.Do(func() {
		for s := uint32(1); s < r.Conns.High(); s++ {
			if c := r.Conns.Conn(s); c.State() == conn.StateOpen {
				if err := unix.SetsockoptInt(c.FD(), unix.SOL_SOCKET, unix.SO_SNDBUF, 1); err != nil {
					r.T.Error(err)
				}
			}
		}
	})
}
