package check

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// largeBytes fills many packets, and is below the default limit of a message.
const largeBytes = 60_000

var (
	errPublish     = errors.New("cannot publish")
	errOrigin      = errors.New("the origin is not allowed")
	errNotUpgraded = errors.New("the WebSocket request got an ordinary HTTP response")
)

// session is one test user on one transport.
type session struct {
	*target
	name      string
	token     string
	transport *http.Transport
	conn      *client.Conn
	pos       string
	server    string // the Server header of the last response
	responded bool   // to the last request
}

type step struct {
	name string
	run  func(context.Context) error
	wait time.Duration // in addition to the timeout
}

// exercise runs the steps of one test until a step fails.
func (t *target) exercise(ctx context.Context, name string) result {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &session{target: t, name: name, token: t.grant.Token(rand.Text()), transport: &http.Transport{TLSClientConfig: t.tls}}
	defer s.transport.CloseIdleConnections()
	defer s.close()
	r := result{Name: name, State: stateOK}
	for _, step := range s.steps() {
		start := time.Now()
		timer := time.AfterFunc(t.timeout+step.wait, func() { cancel(context.DeadlineExceeded) })
		err := step.run(ctx)
		timer.Stop()
		r.Server = s.server
		if err != nil {
			if !errors.Is(err, errPublish) {
				err = cmp.Or(context.Cause(ctx), err)
			}
			return r.failed(s.cause(step.name, err), fmt.Sprintf("%s: %s", since(step.name+" failed after", start), describe(err)))
		}
		r.Steps = append(r.Steps, since(step.name, start))
	}
	return r
}

func (s *session) steps() []step {
	connect := step{name: "connect", run: s.connect}
	deliver := step{name: "deliver", run: func(ctx context.Context) error { return s.deliver(ctx, 0) }}
	large := step{name: "60 KB message", run: func(ctx context.Context) error { return s.deliver(ctx, largeBytes) }}
	if s.name == "idle" {
		return []step{connect, {name: "idle", run: s.stayIdle, wait: s.idle}}
	}
	return []step{connect, deliver, {name: "resume", run: s.resume}, large}
}

// RoundTrip notes which server responds, and applies CORS as a browser does.
func (s *session) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.origin != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Origin", s.origin)
	}
	response, err := s.transport.RoundTrip(r)
	s.responded = err == nil
	if err != nil {
		return nil, err
	}
	s.server = response.Header.Get("Server")
	if s.protocol() == "ws" && response.StatusCode == http.StatusOK {
		response.Body.Close() // a stream, which would never end
		return nil, errNotUpgraded
	}
	allowed := strings.Join(response.Header.Values("Access-Control-Allow-Origin"), ", ")
	if s.origin != "" && response.StatusCode == http.StatusOK && allowed != s.origin && allowed != "*" {
		response.Body.Close()
		return nil, fmt.Errorf("%w: Access-Control-Allow-Origin is %q", errOrigin, allowed)
	}
	return response, nil
}

func (s *session) protocol() string {
	return map[string]string{"websocket": "ws", "idle": "ws", "sse": "sse", "stream": "stream", "poll": "stream"}[s.name]
}

func (s *session) close() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// connect replaces the connection, and waits for hello.
func (s *session) connect(ctx context.Context) (err error) {
	s.close()
	query := url.Values{"user": {pushdapi.CheckUser(s.token)}, "resume": {"1"}}
	if s.pos != "" {
		query.Set("last", s.pos)
	}
	if s.name == "poll" {
		query.Set("poll", "1") // short, because a proxy may hold back hello until the response ends
	}
	s.conn, err = client.Dial(ctx, s.url.String()+"?"+query.Encode(), client.DialOptions{Protocol: s.protocol(), Token: s.token, Transport: s})
	if err != nil {
		return err
	}
	return s.await(func(f frame) bool { return f.Type == "hello" })
}

func (s *session) publish(ctx context.Context, data string) error {
	_, err := s.api.Send(ctx, pushdapi.Send{User: pushdapi.CheckUser(s.token), Data: json.RawMessage(data)})
	if err != nil {
		return fmt.Errorf("%w: %w", errPublish, err)
	}
	return nil
}

// payload returns a unique JSON string of at least size bytes. It is random, so that compression cannot fit it into one packet.
func payload(size int) string {
	var text strings.Builder
	for text.Len() <= size {
		text.WriteString(rand.Text())
	}
	return `"` + text.String() + `"`
}

func (s *session) deliver(ctx context.Context, size int) error {
	data := payload(size)
	if err := s.publish(ctx, data); err != nil {
		return err
	}
	return s.receive(ctx, data)
}

// resume expects a message that was published while the client was away.
func (s *session) resume(ctx context.Context) error {
	s.close()
	data := payload(0)
	if err := s.publish(ctx, data); err != nil {
		return err
	}
	if err := s.connect(ctx); err != nil {
		return err
	}
	return s.receive(ctx, data)
}

// stayIdle expects a message after a silence. It reads meanwhile, to answer pings and to notice a close.
func (s *session) stayIdle(ctx context.Context) error {
	data := payload(0)
	received := make(chan error, 1)
	go func() { received <- s.receive(ctx, data) }() // ends with the connection
	select {
	case err := <-received:
		return err
	case <-time.After(s.idle):
	}
	if err := s.publish(ctx, data); err != nil {
		s.conn.Close()
		<-received
		return err
	}
	return <-received
}

// receive waits for a message, over as many long polls as that takes.
func (s *session) receive(ctx context.Context, data string) error {
	for {
		err := s.await(func(f frame) bool { return string(f.Data) == data })
		if s.name != "poll" || !errors.Is(err, io.EOF) {
			return err
		}
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
}

type frame struct {
	Type, Pos, Reason string
	Data, Code        json.RawMessage
}

// await reads up to the wanted frame.
func (s *session) await(wanted func(frame) bool) error {
	for {
		text, err := s.conn.Next(0)
		if err != nil {
			return err
		}
		var f frame
		if json.Unmarshal(text, &f) != nil {
			return fmt.Errorf("the response is not from a node: %.60q", text)
		}
		s.pos = cmp.Or(f.Pos, s.pos)
		if wanted(f) {
			return nil
		}
		if string(f.Code) == `"cross_origin"` {
			return errOrigin
		}
		if f.Type == "close" {
			closed := &client.CloseError{Reason: f.Reason}
			return cmp.Or(json.Unmarshal(f.Code, &closed.Code), error(closed))
		}
	}
}
