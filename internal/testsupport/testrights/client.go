package testrights

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"sync"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

// Client is the software on a device. It keeps its positions and subscriptions from one connection to the next.
type Client interface {
	// Connect replaces the connection with one to a node, and returns once it is open.
	Connect(ctx context.Context, address string) error
	// Leave drops the connection, and returns when the App gets no more calls.
	Leave()
	// Connected is false once the connection has ended.
	Connected() bool
	Subscribe(ctx context.Context, group string) error
	Unsubscribe(ctx context.Context, group string) error
}

// ErrRefused is the error of a Client whose tokens the node has refused. A later attempt may avoid any other error.
var ErrRefused = errors.New("refused")

// App is the application on a device.
type App interface {
	// Token returns a connection token for "", and otherwise a subscription token, or "" if the back end has none.
	Token(group string) string
	// Message takes the data of a message or an edit.
	Message(name string)
	// Deleted takes the user or group of a deleted frame, and the ID unless all messages are deleted.
	Deleted(to, id string)
	// Gap has no group if it concerns the connection.
	Gap(group, reason string)
	// Log adds a line to the report of a failure.
	Log(format string, args ...any)
}

// socket is a Client that follows the protocol's pages. With onePosition, it has no positions for assigned groups.
type socket struct {
	app         App
	onePosition bool

	mu            sync.Mutex
	pos           string
	gpos          map[string]string
	subscriptions map[string]bool

	conn      net.Conn
	ended     chan struct{}
	responses chan frame
}

type frame struct {
	Type, Code, Reason, Group, User, ID, Data, Pos string
	Messages                                       []frame
	Gpos                                           *string
	Append                                         bool
	Ref                                            int
	Subscribed                                     []int
}

var refusalCodes = []ws.StatusCode{4000, 4001, 4201}

func newSocket(app App, onePosition bool) Client {
	return &socket{app: app, onePosition: onePosition, gpos: map[string]string{}, subscriptions: map[string]bool{}}
}

func (s *socket) query() (q url.Values, subscribed []string) {
	q = url.Values{"resume": {"1"}, "tries": {"0"}, "token": {s.app.Token("")}}
	if s.pos != "" {
		q.Set("last", s.pos)
	}
	for group := range s.subscriptions {
		subscribed = append(subscribed, group)
		q.Add("subscribe", group+"@"+s.gpos[group])
		if token := s.app.Token(group); token != "" {
			q.Add("subscription_token", group+"@"+token)
		}
	}
	if s.onePosition {
		return q, subscribed
	}
	q.Add("gpos", "@"+s.gpos[""])
	for group, position := range s.gpos {
		if group != "" && position != "" && !s.subscriptions[group] {
			q.Add("gpos", group+"@"+position)
		}
	}
	return q, subscribed
}

func (s *socket) Connect(ctx context.Context, address string) error {
	s.Leave()
	q, subscribed := s.query()
	s.app.Log("requests last=%s subscribe=%s gpos=%s", s.pos, q["subscribe"], q["gpos"])
	conn, early, _, err := ws.Dial(ctx, "ws://"+address+"/connect?"+q.Encode())
	if status, ok := errors.AsType[ws.StatusError](err); ok && (status == 401 || status == 403) {
		return ErrRefused
	} else if err != nil {
		return err
	}
	in := io.Reader(conn)
	if early != nil {
		in = early
	}
	s.conn, s.ended, s.responses = conn, make(chan struct{}), make(chan frame, 16)
	go s.read(in, subscribed) // ends with the connection
	hello, err := s.await(ctx)
	switch {
	case err != nil:
		return err
	case hello.Code == "expired" || hello.Code == "barred" || hello.Code == "claims":
		return ErrRefused
	case hello.Type != "hello":
		return fmt.Errorf("the node responds with %q", hello.Code)
	}
	_, err = s.ask(ctx, `"type":"ping"`) // a hello can precede a refusal
	return err
}

func (s *socket) read(in io.Reader, subscribed []string) {
	defer close(s.ended)
	for greeted := false; ; greeted = true {
		text, err := wsutil.ReadServerText(struct {
			io.Reader
			io.Writer
		}{in, s.conn})
		var f frame
		if err == nil {
			err = json.Unmarshal(text, &f)
		}
		if err != nil {
			s.app.Log("is disconnected: %v", err)
			if closed, ok := errors.AsType[wsutil.ClosedError](err); ok && !greeted && slices.Contains(refusalCodes, closed.Code) {
				s.responses <- frame{Code: "expired"}
			}
			return
		}
		s.app.Log("gets %s", text)
		s.take(&f, subscribed)
		if !greeted || f.Ref != 0 {
			s.responses <- f
		}
	}
}

func (s *socket) take(f *frame, subscribed []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.Pos != "" {
		s.pos = f.Pos
	}
	if f.Gpos != nil {
		s.gpos[f.Group] = *f.Gpos
	} else if f.Type == "gap" && f.Group != "" {
		delete(s.gpos, f.Group)
	}
	switch f.Type {
	case "":
		s.app.Message(f.Data)
	case "chunk":
		if !f.Append { // the only other chunk is the last one
			s.app.Message(f.Data)
		}
	case "deleted":
		s.app.Deleted(f.User+f.Group, f.ID)
	case "history":
		for _, m := range f.Messages {
			if m.Type == "" {
				s.app.Message(m.Data)
			}
		}
	case "gap":
		s.app.Gap(f.Group, f.Reason)
	case "hello":
		for i, joined := range f.Subscribed {
			if joined == 0 {
				delete(s.subscriptions, subscribed[i])
				s.app.Gap(subscribed[i], "forbidden")
			}
		}
	}
}

func (s *socket) await(ctx context.Context) (frame, error) {
	select {
	case f := <-s.responses:
		return f, nil
	case <-ctx.Done():
		return frame{}, ctx.Err()
	case <-s.ended:
	}
	if len(s.responses) > 0 {
		return <-s.responses, nil
	}
	return frame{}, io.EOF
}

func (s *socket) ask(ctx context.Context, fields string) (frame, error) {
	if !s.Connected() {
		return frame{}, io.EOF
	}
	if err := wsutil.WriteClientText(s.conn, []byte(`{"ref":1,`+fields+"}")); err != nil {
		return frame{}, err
	}
	return s.await(ctx)
}

func (s *socket) Leave() {
	if s.conn != nil {
		s.conn.Close()
		<-s.ended
	}
}

func (s *socket) Connected() bool {
	select {
	case <-s.ended:
		return false
	default:
		return s.conn != nil
	}
}

func (s *socket) Subscribe(ctx context.Context, group string) error {
	fields := fmt.Sprintf(`"type":"bind","resume":true,"group":%q`, group)
	if token := s.app.Token(group); token != "" {
		fields += fmt.Sprintf(`,"token":%q`, token)
	}
	f, err := s.ask(ctx, fields)
	if err == nil && f.Type != "ok" {
		return ErrRefused
	}
	if err == nil {
		_, err = s.ask(ctx, `"type":"ping"`) // the position that proves the join follows the ok
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.subscriptions[group] = true
	}
	return err
}

func (s *socket) Unsubscribe(ctx context.Context, group string) error {
	_, err := s.ask(ctx, fmt.Sprintf(`"type":"unbind","group":%q`, group))
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.subscriptions, group)
	return err
}

// readHistory asks for a page in each way. The App gets whatever the node returns.
func (s *socket) readHistory(ctx context.Context, group string) error {
	for _, page := range []string{`"n":3`, `"n":3,"resume":true`, `"after":1,"resume":true,"changes":true`} {
		if _, err := s.ask(ctx, fmt.Sprintf(`"type":"history","group":%q,%s`, group, page)); err != nil {
			return err
		}
	}
	return nil
}
