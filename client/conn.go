package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// DialOptions are the options of Dial.
type DialOptions struct {
	// Protocol is "ws" (the default), "sse" or "stream". A long poll is a stream whose URL has the parameter poll.
	Protocol string
	// Token is the user's token, if the node needs one.
	Token string
	// Transport is nil for http.DefaultTransport.
	Transport http.RoundTripper
}

// StatusError is an HTTP response that refuses a connection of Dial.
type StatusError struct {
	Code   int // the HTTP status
	Header http.Header
	Body   []byte // at most 64 KiB

	status string
}

func (e *StatusError) Error() string { return "the server refused the connection: " + e.status }

var errIdle = errors.New("timed out: the node sent no data and no ping")

// Conn is a single connection that returns the node's frames unchanged, for diagnostic tools. Unlike a
// Client, it does not reconnect, resume or acknowledge.
type Conn struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	input  idleReader

	socket *line // nil for the other protocols
	lines  *bufio.Scanner
	prefix []byte // of the lines that hold a frame
}

// Dial connects to an http or https URL, such as https://push.example/connect. The connection lasts
// until ctx ends or Close is called.
func Dial(ctx context.Context, url string, o DialOptions) (c *Conn, err error) {
	c = new(Conn)
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	c.input.cancel = c.cancel
	if o.Transport == nil {
		o.Transport = http.DefaultTransport
	}
	switch o.Protocol {
	case "", "ws":
		err = c.openWebSocket(url, o)
	case "sse":
		c.prefix = []byte("data:") // the other fields repeat parts of the frame
		err = c.openStream(url, o, map[string]string{"Accept": "text/event-stream"})
	case "stream":
		err = c.openStream(url, o, nil)
	default:
		err = fmt.Errorf("unknown protocol %q: use ws, sse or stream", o.Protocol)
	}
	if err != nil {
		c.cancel(err)
		return nil, err
	}
	return c, nil
}

func (c *Conn) openWebSocket(url string, o DialOptions) error {
	socket, err := dialWebSocket(c.ctx, o.Transport, url, o.Token)
	if err != nil {
		return err
	}
	context.AfterFunc(c.ctx, func() { socket.end(nil) })
	c.input.source = socket.in
	socket.in = bufio.NewReader(&c.input)
	c.socket = socket
	return nil
}

func (c *Conn) openStream(url string, o DialOptions, headers map[string]string) error {
	response, err := send(c.ctx, o.Transport, url, o.Token, headers, http.StatusOK)
	if err != nil {
		return err
	}
	context.AfterFunc(c.ctx, func() { response.Body.Close() })
	c.input.source = response.Body
	c.lines = bufio.NewScanner(&c.input)
	c.lines.Buffer(nil, messageMax)
	return nil
}

// Next returns the next frame, of at most 64 MiB, which is valid until the following call. It fails if
// the node sends nothing, not even a ping, for idleMax; 0 is no limit. A WebSocket ends with a
// *CloseError, and an HTTP response with io.EOF. One goroutine at a time may call it.
func (c *Conn) Next(idleMax time.Duration) (frame []byte, err error) {
	c.input.limit = idleMax
	if c.socket != nil {
		frame, err = c.socket.readMessage()
	} else {
		frame, err = c.readLine()
	}
	if c.ctx.Err() != nil {
		return nil, context.Cause(c.ctx)
	}
	return frame, err
}

func (c *Conn) readLine() ([]byte, error) {
	for c.lines.Scan() {
		frame, ok := bytes.CutPrefix(c.lines.Bytes(), c.prefix)
		frame = bytes.TrimSpace(frame)
		if ok && len(frame) > 0 {
			return frame, nil
		}
	}
	return nil, cmp.Or(c.lines.Err(), io.EOF)
}

// Close ends the connection, and a waiting Next. It waits at most 5 s to send a WebSocket's close frame.
func (c *Conn) Close() {
	if c.socket != nil && c.ctx.Err() == nil {
		c.socket.sendClose()
	}
	c.cancel(nil)
}

// idleReader cancels its connection if a read takes longer than limit.
type idleReader struct {
	source io.Reader
	limit  time.Duration // 0 is none
	cancel context.CancelCauseFunc
}

func (r *idleReader) Read(b []byte) (int, error) {
	if r.limit > 0 {
		timer := time.AfterFunc(r.limit, func() { r.cancel(errIdle) })
		defer timer.Stop()
	}
	return r.source.Read(b)
}
