package client

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gobwas/ws"
)

const (
	messageMax = 64 << 20        // bytes; nodes allow 64 KiB by default
	writeWait  = 5 * time.Second // for the network to take a command

	commandsMax = 100 // refused binds and history reads in a second; a node closes the connection beyond 200 by default
	readsMax    = 4   // of history at a time; a node allows 8
)

// frame is what a node sends, with the fields of all frames.
type frame struct {
	Message
	Gap
	change
	chunkFields
	Type    string   `json:"type"`
	Pos     string   `json:"pos"`
	GPos    string   `json:"gpos"`
	After   string   `json:"after"`
	Ref     int      `json:"ref"`
	Code    any      `json:"code"`
	Text    string   `json:"message"`
	PingMS  int64    `json:"ping_ms"`
	TTLMS   int64    `json:"ttl_ms"`
	RetryMS int64    `json:"retry_ms"`
	URLs    []string `json:"urls"`
	Left    []string `json:"left"`
	More    bool     `json:"more"` // Left or Members is incomplete

	From any `json:"from"` // a string in a message, which read copies to Message.From; a number in a gap

	AckTimeout float64     `json:"ack_timeout"`
	Messages   []pageEntry `json:"messages"`
	Missed     bool        `json:"missed"`

	Epoch   string          `json:"epoch"`
	Conn    string          `json:"conn"`
	Except  string          `json:"except"`
	Info    json.RawMessage `json:"info"`
	Update  bool            `json:"update"`
	Members []Member        `json:"members"`
	Append  bool            `json:"append"`
	Crowded bool            `json:"crowded"`

	Subscribed []int `json:"subscribed"` // 1 for each group of the request that was joined
	AllGPos    bool  `json:"all_gpos"`   // the node has accepted the parameter gpos

	Sample string `json:"sample"`

	arrived time.Time       // of a message; zero for other frames
	list    *Members        // of its group after the frame, if the frame changes it
	answer  *Answer         // that the frame changes
	only    []*Subscription // if not empty, no other listener gets the frame
	to      []*group        // whose subscriptions get the frame
	moves   bool            // GPos is the position of these groups after the frame, even if it is empty
}

// err is the error that an error frame reports.
func (f frame) err() *Error {
	return &Error{Code: fmt.Sprint(f.Code), Message: f.Text}
}

// command is what a client sends.
type command struct {
	Type    string          `json:"type"`
	Ref     int             `json:"ref,omitempty"`
	Group   string          `json:"group,omitempty"`
	Resume  bool            `json:"resume,omitempty"`
	Members bool            `json:"members,omitempty"`
	Event   string          `json:"event,omitempty"`
	Token   string          `json:"token,omitempty"`
	Pos     string          `json:"pos,omitempty"`
	After   uint64          `json:"after,omitempty"`
	Before  uint64          `json:"before,omitempty"`
	N       *int            `json:"n,omitempty"`
	Data    json.RawMessage `json:"data,omitempty"`

	KeepFollowed bool `json:"keep_followed,omitempty"`
	Last         bool `json:"last,omitempty"`
	Times        bool `json:"times,omitempty"`
	Changes      bool `json:"changes,omitempty"`

	Handled []int64 `json:"handled,omitempty"`

	*failure
}

// line is a WebSocket to a node. It lives as long as its context, whose cause says why it ended.
type line struct {
	ctx   context.Context
	end   context.CancelCauseFunc
	tasks sync.WaitGroup // goroutines that end with the line

	unacked   bool     // the request's position did not count as an acknowledgement
	requested []*group // the groups that the request resumes, in its order

	membership sync.Mutex // held from deciding on a bind or unbind until it is sent, to keep their order

	in    *bufio.Reader
	write sync.Mutex
	out   io.Writer

	login chan struct{} // has an element while a new token is fetched and presented
	token string        // the last one that the node has accepted; guarded by login
	early bool          // the last login was refused because the token is not valid yet; guarded by login

	refreshes atomic.Int64 // logins that refused groups have begun
	refreshed bool         // the last of them has succeeded; guarded by login

	retry chan struct{} // closed when the postponed groups ask again, all at once; guarded by Client.mu

	commands chan struct{} // has an element for each paced command that the node may still count
	reads    chan struct{} // has an element for each pending read of a history

	heard    atomic.Bool        // something, since that was last asked
	pingMS   atomic.Int64       // the longest silence, as last told
	answers  map[int]chan frame // to commands under way; guarded by Client.mu
	asked    int
	ackDue   bool // an acknowledgement is scheduled; guarded by Client.mu
	watching bool // see watchHandlers; guarded by Client.mu
}

// get returns an answer of the status that is wanted. A refusal by the node is a *CloseError.
func get(ctx context.Context, transport http.RoundTripper, url, token string, headers map[string]string, want int) (*http.Response, error) {
	response, err := send(ctx, transport, url, token, headers, want)
	return response, refusal(err)
}

// send is like get, but a refusal is a *StatusError.
func send(ctx context.Context, transport http.RoundTripper, url, token string, headers map[string]string, want int) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	for name, value := range headers {
		request.Header.Set(name, value)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := transport.RoundTrip(request)
	if err == nil && response.StatusCode != want {
		defer response.Body.Close()
		body, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
		return nil, &StatusError{Code: response.StatusCode, Header: response.Header, Body: body, status: response.Status}
	}
	return response, err
}

// dial opens a line.
func dial(ctx context.Context, transport http.RoundTripper, url, token string) (*line, error) {
	l, err := dialWebSocket(ctx, transport, url, token)
	return l, refusal(err)
}

// dialWebSocket is like dial, but a refusal is a *StatusError.
func dialWebSocket(ctx context.Context, transport http.RoundTripper, url, token string) (*line, error) {
	nonce := make([]byte, 16)
	rand.Read(nonce) // never fails
	key := base64.StdEncoding.EncodeToString(nonce)
	response, err := send(ctx, transport, url, token, map[string]string{
		"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": key,
	}, http.StatusSwitchingProtocols)
	if err != nil {
		return nil, err
	}
	conn, ok := response.Body.(io.ReadWriteCloser)
	if !ok || response.Header.Get("Sec-WebSocket-Accept") != accept(key) {
		response.Body.Close()
		return nil, errors.New("the server did not accept the WebSocket upgrade: check that the URL ends in /connect")
	}
	l := &line{in: bufio.NewReader(conn), out: conn, answers: map[int]chan frame{},
		login: make(chan struct{}, 1), commands: make(chan struct{}, commandsMax), reads: make(chan struct{}, readsMax)}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	context.AfterFunc(l.ctx, func() { conn.Close() })
	return l, nil
}

// accept is what a server makes of a key, by RFC 6455.
func accept(key string) string {
	sum := sha1.Sum([]byte(key + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"))
	return base64.StdEncoding.EncodeToString(sum[:])
}

// refusal gives a *StatusError the code with which a WebSocket would have been closed. Other errors stay.
func refusal(err error) error {
	response, ok := errors.AsType[*StatusError](err)
	if !ok {
		return err
	}
	var body struct {
		Code, Error string
		RetryMS     int64 `json:"retry_ms"`
	}
	if json.Unmarshal(response.Body, &body) != nil || body.Code == "" || body.Error == "" || strings.Trim(body.Code, "abcdefghijklmnopqrstuvwxyz_") != "" {
		if response.Code == http.StatusUnauthorized { // a proxy may check tokens too
			return unanswered{&CloseError{Code: 4201, Reason: "a proxy rejected the token"}, "proxy"}
		}
		return unanswered{fmt.Errorf("unexpected response %s: not from pushd; check the URL and any proxy", response.status), "proxy"}
	}
	code := map[string]int{"expired": 4201, "shadow": 4004, "barred": 4001, "max_conns": 4104, "keys": 4105,
		"address": 4109, "denied": 4110, "app_full": 4111, "busy": 4112}[body.Code]
	switch {
	case code != 0:
	case response.Code >= 500:
		return fmt.Errorf("%s: %s", body.Code, body.Error)
	case response.Code == http.StatusUnauthorized:
		code = 4000
	default:
		code = 4002
	}
	return deferred(&CloseError{Code: code, Reason: body.Code + ": " + body.Error}, body.RetryMS)
}

// deferred adds the time after which the node wants the next attempt, if it has named one.
func deferred(refused *CloseError, retryMS int64) error {
	if retryMS > 0 {
		return deferral{refused, time.Duration(min(retryMS, deferralMax.Milliseconds())) * time.Millisecond}
	}
	return refused
}

// deferral is a refusal by a node that has said when it has time for the login.
type deferral struct {
	*CloseError
	delay time.Duration
}

const deferralMax = 10 * time.Minute

func (d deferral) Unwrap() error { return d.CloseError }

// read returns the next frame, and answers Pings on the way. An error ends the line.
func (l *line) read() (f frame, err error) {
	defer func() {
		if err != nil {
			l.end(err)
		}
	}()
	text, err := l.readMessage()
	if err != nil {
		return f, err
	}
	if err := json.Unmarshal(text, &f); err != nil {
		return f, fmt.Errorf("received an invalid frame: %w", err)
	}
	f.Message.From, _ = f.From.(string)
	return f, nil
}

// readMessage returns the next WebSocket text message, and answers the Pings before it.
func (l *line) readMessage() ([]byte, error) {
	var text []byte
	for {
		h, err := ws.ReadHeader(l.in)
		if err != nil {
			return nil, fmt.Errorf("connection lost: %w", err)
		}
		if h.Length > messageMax-int64(len(text)) {
			return nil, fmt.Errorf("received a message larger than the limit of %d bytes", messageMax)
		}
		part := make([]byte, h.Length)
		if _, err := io.ReadFull(l.in, part); err != nil {
			return nil, fmt.Errorf("connection lost: %w", err)
		}
		l.heard.Store(true)
		switch h.OpCode {
		case ws.OpPing:
			l.tell(ws.NewPongFrame(part))
		case ws.OpClose:
			code, reason := ws.ParseCloseFrameData(part)
			return nil, &CloseError{Code: int(code), Reason: reason}
		case ws.OpText, ws.OpContinuation: // proxies may split what the node has not
			text = append(text, part...)
			if h.Fin {
				return text, nil
			}
		}
	}
}

func (l *line) send(c command) {
	text, err := json.Marshal(c)
	if err != nil {
		l.end(err)
		return
	}
	l.sendText(text)
}

func (l *line) sendText(text []byte) { l.tell(ws.NewTextFrame(text)) }

// enter waits for a place in l.login, l.commands or l.reads, and returns false if the line ends first.
func (l *line) enter(places chan struct{}) bool {
	select {
	case places <- struct{}{}:
		return true
	case <-l.ctx.Done():
		return false
	}
}

// leaveCommands frees a place in l.commands, after a second if the node has counted the command.
func (l *line) leaveCommands(counted bool) {
	if counted {
		time.AfterFunc(time.Second, func() { <-l.commands })
	} else {
		<-l.commands
	}
}

// tell writes a frame, or ends the line.
func (l *line) tell(f ws.Frame) {
	l.write.Lock()
	defer l.write.Unlock()
	late := time.AfterFunc(writeWait, func() { l.end(errors.New("the write timed out")) })
	defer late.Stop()
	text, err := ws.CompileFrame(ws.MaskFrameInPlace(f))
	if err == nil {
		_, err = l.out.Write(text)
	}
	if err != nil {
		l.end(fmt.Errorf("connection lost: %w", err))
	}
}

func (l *line) sendClose() {
	l.tell(ws.NewCloseFrame(ws.NewCloseFrameBody(ws.StatusNormalClosure, "")))
}

// leave says goodbye, and waits a moment for the answer: what was said before has arrived then.
func (l *line) leave() {
	l.sendClose()
	l.wait(time.Second)
}

// wait returns false if the line ends before so long.
func (l *line) wait(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-l.ctx.Done():
		return false
	}
}

// ask sends a command and returns its answer, or why the line ended before.
func (c *Client) ask(l *line, question command) (frame, error) {
	return l.await(c.post(l, question))
}

// post sends a command and returns the channel for its answer.
func (c *Client) post(l *line, question command) <-chan frame {
	answer := make(chan frame, 1)
	c.update(func() {
		l.asked++
		question.Ref = l.asked
		l.answers[question.Ref] = answer
	})
	l.send(question)
	return answer
}

func (l *line) await(answer <-chan frame) (frame, error) {
	select {
	case f := <-answer:
		return f, nil
	case <-l.ctx.Done():
		return frame{}, context.Cause(l.ctx)
	}
}

// read hands on the hello and what follows until the line ends.
func (c *Client) read(l *line, f frame) {
	for err := error(nil); err == nil; f, err = l.read() {
		if f.PingMS > 0 {
			l.pingMS.Store(f.PingMS)
		}
		if f.Type == "drain" {
			c.route.steer(f)
		}
		if f.Ref == 0 && f.Type == "error" {
			c.report(f.err())
			continue
		}
		if f.Ref == 0 {
			c.add(l, f)
			continue
		}
		c.mu.Lock()
		if answer := l.answers[f.Ref]; answer != nil {
			delete(l.answers, f.Ref)
			answer <- f
		}
		c.mu.Unlock()
	}
}
