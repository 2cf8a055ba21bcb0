package message

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

// refusal is an HTTP answer in place of a connection.
type refusal struct {
	status     int
	code       string // empty if the response is not from a node
	message    string
	retryAfter time.Duration
}

func (r *refusal) Error() string { return fmt.Sprintf("refused with %d: %s", r.status, r.message) }

func newRefusal(status int, header string, body []byte) *refusal {
	r := &refusal{status: status, message: http.StatusText(status)}
	var e pushdapi.Error
	if json.Unmarshal(body, &e) == nil && e.Message != "" {
		r.code, r.message = e.Code, e.Message
	} else if text, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n"); text != "" {
		r.message = text
	}
	if n, err := strconv.Atoi(header); err == nil && n > 0 {
		r.retryAfter = min(time.Minute, time.Duration(n)*time.Second)
	}
	return r
}

// receive runs one connection to its end.
func (l *listener) receive(ctx context.Context) ending {
	conn, err := l.dial(ctx)
	if e, ok := errors.AsType[*client.StatusError](err); ok {
		refused := newRefusal(e.Code, e.Header.Get("Retry-After"), e.Body)
		err = cmp.Or(l.printRefusal(refused), error(refused))
	}
	if err != nil {
		return ending{err: err}
	}
	defer conn.Close()
	return l.readFrames(conn)
}

// printRefusal gives programs the error frame that a browser gets on a WebSocket, whatever the transport. A node
// sends no such frame to a client with a bearer token.
func (l *listener) printRefusal(r *refusal) error {
	if l.ForPeople() || l.token != "" || r.code == "" {
		return nil
	}
	text, err := json.Marshal(struct {
		Type    string `json:"type"`
		Code    string `json:"code"`
		Message string `json:"message"`
	}{"error", r.code, r.message})
	if err != nil {
		return err
	}
	return l.print(app.One(json.RawMessage(text), nil))
}

func (l *listener) dial(ctx context.Context) (*client.Conn, error) {
	if l.transport == nil {
		l.transport = &http.Transport{DialContext: (&net.Dialer{Timeout: l.Timeout}).DialContext, TLSHandshakeTimeout: l.Timeout, DisableCompression: true}
		if l.proto == "ws" {
			l.transport.ResponseHeaderTimeout = l.Timeout
		}
	}
	o := client.DialOptions{Protocol: l.proto, Token: l.token, Transport: l.transport}
	if l.proto == "poll" {
		o.Protocol = "stream"
	}
	scheme := "http://"
	if l.secure {
		scheme = "https://"
	}
	return client.Dial(ctx, scheme+l.base+l.path(), o)
}

// readFrames prints frames until the connection ends. A long poll is read to its last
// byte, so that the next one can use the connection.
func (l *listener) readFrames(conn *client.Conn) ending {
	end := ending{err: io.ErrUnexpectedEOF}
	if l.proto == "poll" {
		end = ending{code: 1000}
	}
	for {
		text, err := conn.Next(l.silence())
		if e, ok := errors.AsType[*client.CloseError](err); ok {
			return ending{code: e.Code, reason: e.Reason}
		}
		if err == io.EOF {
			return end
		}
		if err != nil {
			return ending{err: err}
		}
		f, err := l.frame(text)
		if err != nil {
			return ending{err: err}
		}
		if e, ok := f.closed(); ok && l.proto != "ws" {
			end = e
			if l.proto != "poll" {
				return end
			}
		}
	}
}
