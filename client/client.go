// Package client receives messages from a pushfleet gateway. Back ends send them with
// [github.com/pushfleet/pushfleet/client/publish].
//
// A [Client] stays connected while [Client.Run] runs. It reconnects, renews its token, and resumes after the last
// message that it has handled. By default, its handlers run one at a time.
//
// # Guarantees
//
//   - The messages to one user or group arrive in order.
//   - If messages may be missing, as after a long absence, the client calls Options.OnGap. Reload your state there.
//   - A stored message is acknowledged only after its handler has returned nil. Until then, each new connection
//     receives it again.
//   - A message can arrive twice after a failure, so handlers should be idempotent.
//
// The manual lists the limits of these guarantees, in docs/concepts/delivery.md.
package client

import (
	"container/list"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"
)

// Message is what somebody has published.
type Message struct {
	Data  json.RawMessage `json:"data"`
	User  string          `json:"user"`  // to whom
	Group string          `json:"group"` // or to which group; neither for a message to everybody
	ID    string          `json:"id"`    // as published, if it was

	Event    string `json:"event"`    // the event name, if the publisher gave one
	From     string `json:"from"`     // the user whose client published it, or an author that the back end named
	Retained bool   `json:"retained"` // it is the group's last value, sent because the client has joined

	// StoreSeq is the position of a stored group message, as in History. It is 0 for other messages, or if it is unknown.
	StoreSeq uint64 `json:"store_seq,omitempty"`
	// Time is when the store accepted a stored message, in milliseconds since 1970. It is 0 for other messages.
	Time int64 `json:"time,omitempty"`

	// Replaced marks a new version of the stored message with this ID, StoreSeq and Time. The client may never have had
	// that message. Edited is when the store accepted this version.
	Replaced bool  `json:"replaced,omitempty"`
	Edited   int64 `json:"edited,omitempty"`

	// Incomplete marks a streamed answer that its back end has abandoned or cancelled.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Gap tells that messages are missing: fetch anew what they would have told.
type Gap struct {
	// Reason is one word, as in docs/protocol.md, or "groups": there was no connection, and Groups
	// could not be resumed.
	Reason string   `json:"reason"`
	Count  int      `json:"count"`  // how many, 0 if that is not known
	Groups []string `json:"groups"` // only messages to these groups; nil: any
}

// Presence tells that somebody has joined a group that the client is in too, or has left it.
type Presence struct {
	Group  string
	User   string
	Joined bool // false: left
}

// CloseError is why the node has ended a connection, or has not taken one.
type CloseError struct {
	Code   int    // as in docs/protocol.md
	Reason string // for people who look for the cause, not for programs
}

func (e *CloseError) Error() string {
	return fmt.Sprintf("the node closed the connection: %d %s", e.Code, e.Reason)
}

// Error is a refusal by the node that leaves the connection open.
type Error struct {
	Code    string // one word, as in docs/protocol.md
	Message string // for people, not for programs
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Options say what to do with what arrives. OnMessage, OnGap and OnPresence get everything, including
// the frames that subscriptions get. They are called one after the
// other. While one runs up to 1,000 others wait; then the node has to wait, and tells with a Gap what
// it could not keep. Their context ends with Run's. If one returns an error, Run ends with it, and the
// message counts as not handled. The same holds for a message that no OnMessage receives, except that Run continues.
type Options struct {
	OnMessage  func(context.Context, Message) error
	OnGap      func(context.Context, Gap) error
	OnPresence func(context.Context, Presence) error
	// OnDelete is called, in order with the messages, when a back end has deleted some. A client that was offline gets the
	// call when it resumes.
	OnDelete func(context.Context, Deletion) error

	// Concurrent gives each subscription, and the three handlers above, a goroutine and a queue of their own. A hanging
	// handler then holds up only its own later messages, and the acknowledgements. If 1,000 frames wait for a handler that
	// has run for a second, a Gap replaces them. Handlers that share state need a lock.
	Concurrent bool

	// OnOpen and OnLost are called at once, beside the others. OnLost is told why, a *CloseError if the
	// node has said so, and when the next attempt comes.
	OnOpen func()
	OnLost func(why error, retry time.Duration)

	// OnError receives errors that belong to no call or that the client retries, such as a refused login, a group
	// that was not joined, or a token that could not be renewed. It is called at once, beside the other handlers,
	// and must not block. Without it, such errors go to slog's default logger.
	OnError func(error)

	// Token gets a token, for the first connection and whenever the last one has ended or is about to.
	// An error is tried again later; an empty token means that the user has left: Run returns nil.
	// If the function has a cache, it should check TokenRefused.
	Token func(context.Context) (string, error)

	// Jar supplies the cookies of each request, for a node with --auth-jwt-cookie. Origin is sent as the Origin header.
	// The node accepts a cookie only if its --cors-allow-origins lists that origin.
	Jar    http.CookieJar
	Origin string
	// RefreshCookie takes the place of Token. It puts a new cookie into Jar, before the first connection and whenever
	// the node has refused the last one. An error is tried again later; if the user has left, Run returns nil.
	RefreshCookie func(context.Context) (loggedIn bool, err error)

	// Pos is where to go on: what Pos returned to an earlier client of the same user.
	Pos string

	// ReportURL is an address of your application, to which the client posts a report while it has no connection, and
	// after a sample of its logins. Pass the body to backend.API.Report there. The request goes through Transport, with
	// the cookies of Jar. Without ReportURL, a failure is reported to the gateway, which the client may not reach either.
	ReportURL string

	// Transport is nil for http.DefaultTransport. One of your own may trust other certificates or use a proxy.
	Transport http.RoundTripper
}

// Client is one user's connection to whichever node there is. Its methods may be called at any time,
// from handlers too.
type Client struct {
	url      string
	options  Options
	random   func(most time.Duration) time.Duration
	reporter reporter

	// Of Run alone.
	token    string
	subject  string // of the first token
	valid    bool   // the token or cookie has been fetched, and not refused since
	stale    bool   // the next call of Options.Token must not return token again
	fresh    bool   // the token has not served yet
	tries    int    // since a connection was good
	route    route
	advice   time.Duration // how long to wait if the line breaks
	left     time.Time     // since when the client has had no connection
	reported bool          // a failure of this outage

	mu        sync.Mutex
	changed   sync.Cond // anything below has
	inbox     []frame   // waits for its handler
	last      bool      // nothing will be added to it
	newest    string    // position behind all that was added
	handled   string    // and behind what was handled
	passed    string    // position of the last frame that has left the inbox, with or without a handler
	open      list.List // of *turn: the frames that handled must not pass, oldest first
	skipped   bool      // one of them has reached no handler, and stays
	held      *string   // the position before the first frame for the user that had no OnMessage
	recipient string    // the user of the messages so far
	acked     string    // position up to which the node knows that messages were handled
	handling  handling
	groups    map[string]*group
	removed   map[string]*group // by a back end; they return with a gap and their next message
	unheld    map[string]bool   // groups that the connection is in without a subscription
	refused   map[string]*group // on this connection; the node counts it as unserved until it sends unbind
	positions map[string]string // by group, or "" for broadcasts; see assigned.go
	ids       []string          // of the latest connections, the newest last
	life      context.Context   // of Run
	line      *line             // nil while there is none
}

// New returns a client of the node or balancer at url, such as https://push.example/connect.
// With https://push.example/v1/dispatch the fleet is asked where to connect.
func New(url string, o Options) *Client {
	c := &Client{url: url, options: o, random: rand.N[time.Duration], newest: o.Pos, passed: o.Pos, handled: o.Pos, acked: o.Pos,
		groups: map[string]*group{}, removed: map[string]*group{}, unheld: map[string]bool{},
		refused: map[string]*group{}, positions: map[string]string{}}
	c.changed.L = &c.mu
	return c
}

// Pos is the position behind the last message that was handled. Keep it to go on after a restart.
func (c *Client) Pos() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.handled
}

// Run connects and stays connected until ctx ends, a handler returns an error, or a back end disconnects or bans
// the user, which is a *CloseError with the code 4001. It retries every other refusal. No handler runs any more when
// it returns. It may then be called again, and goes on behind the last message or gap that was handled.
func (c *Client) Run(ctx context.Context) error {
	c.update(c.rewind)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c.update(func() { c.life = ctx })
	handled := make(chan struct{})
	go func() { // ends with ctx, or when all is handled that came before the end
		defer close(handled)
		c.handle(ctx, fail)
	}()
	err := c.stay(ctx, handled)
	if errors.Is(err, ErrUserChanged) {
		fail(err) // a slow handler must not keep the previous user's client running
	}
	c.update(func() { c.last = true })
	<-handled
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, errNoToken) {
		return nil
	}
	return err
}

// Up sends data, as JSON, to the back end (pushfleetd --events-url), and returns when the node has it. It fails
// at once while there is no connection. If ctx or the connection ends before the answer, nobody knows.
func (c *Client) Up(ctx context.Context, data any) error {
	return c.call(ctx, command{Type: "up"}, data)
}

// call sends a command with data, and waits for the answer.
func (c *Client) call(ctx context.Context, question command, data any) (err error) {
	question.Data, err = json.Marshal(data)
	if err != nil {
		return err
	}
	_, err = c.request(ctx, question)
	return err
}

// request sends a command on the current connection, and returns the response or the refusal.
func (c *Client) request(ctx context.Context, question command) (frame, error) {
	var answer frame
	done := make(chan error, 1)
	c.update(func() {
		l := c.line
		if l == nil {
			done <- errors.New("not connected")
			return
		}
		l.tasks.Go(func() { // ends with the line
			var err error
			if answer, err = c.askInTurn(l, question); err == nil && answer.Type == "error" {
				err = answer.err()
			}
			done <- err
		})
	})
	select {
	case err := <-done:
		return answer, err
	case <-ctx.Done():
		return frame{}, ctx.Err()
	}
}

// askInTurn is like ask, but paces the reads of histories, because each of many rooms starts with one.
func (c *Client) askInTurn(l *line, question command) (frame, error) {
	if question.Type == "history" {
		if !l.enter(l.reads) || !l.enter(l.commands) {
			return frame{}, context.Cause(l.ctx)
		}
		defer func() { <-l.reads }()
		defer l.leaveCommands(true)
	}
	return c.ask(l, question)
}

func (c *Client) report(err error) {
	if c.options.OnError != nil {
		c.options.OnError(err)
		return
	}
	slog.Warn("pushfleet client", "error", err)
}

// update changes what others may wait for.
func (c *Client) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.changed.Broadcast()
}
