// Package publish sends messages to the users and groups of a pushfleet gateway.
//
// A [Publisher] sends its messages in order, and combines waiting messages into one request. [Publisher.Send] waits for
// the result of one message. For many messages, call [Publisher.Queue] for each, and [Publisher.Flush] at the end.
//
// # Guarantees
//
//   - After a network error or an overload, the publisher tries again for up to 45 s, through the next node if it
//     knows several. It then returns an [Error]. The message may have been delivered even so.
//   - Each message has an ID, by which the nodes drop a retry that they have had in the last minute. A node's crash can
//     still cause a duplicate.
//   - A [Result] counts the connections that have accepted the message. It does not show that a client has handled it.
//   - A message of the Class "stored" succeeds only if it is stored for all its recipients. Otherwise the error comes
//     with the counts so far, and sending the message again with the same ID completes it.
//   - A user who is offline gets the message later only if its Class is "stored", or if a client resumes soon.
//   - Queued messages are held in memory, and are lost if your program exits before Flush returns.
package publish

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/jsontext"
)

// Message is what is sent, to one of User, Users, Group and Groups.
type Message struct {
	User  string
	Users []string // a few hundred at most
	Group string
	Data  any // goes through json.Marshal
	// ID is sent to the same user or group once a minute. By default each message has its own.
	ID string
	// Class says which policy a full queue applies: "normal", the default, "volatile" or "stored".
	Class string
	TTL   time.Duration // not sent when it has waited longer; 0: no limit
	Key   string        // replaces a waiting message of the same key, with policy coalesce

	Groups      []string      // each gets a message of its own
	Event, From string        // an event name and an author, passed on to clients
	Except      string        // the connection to leave out: see client.Client.ID
	AckTimeout  time.Duration // for a stored message to users: the back end gets the event unacked after this time
	Retain      bool          // keep it as its group's last value for new subscribers; nil Data clears that value

	// Replace changes the stored message with this ID, of one User or Group. The error has the code not_found if there is none.
	Replace bool

	// EventTime is when the event happened. The message counts as late if that is longer ago than the API token allows.
	EventTime time.Time
}

// Result is what became of a message, in connections but for Absent, Kept and Stored, which count users.
type Result struct {
	Delivered int            `json:"delivered"`
	Absent    int            `json:"absent"`
	Kept      int            `json:"kept"` // of the absent, held for a client that may come back
	Stored    int            `json:"stored"`
	Seq       uint64         `json:"seq"`     // position of a message that was stored for one user or group
	Dropped   map[string]int `json:"dropped"` // by reason, as in docs/protocol.md
	Pending   int            `json:"pending"` // not known in time

	// NotStored says that a message of the class "stored" is not known to be on disk for all its recipients. It comes
	// with an error.
	NotStored bool `json:"not_stored,omitempty"`
}

// Error is why a message was not sent.
type Error struct {
	Code    string // as in docs/protocol.md, "unreachable": no node has taken it for 45 s, or "mismatch": a proxy has changed the request
	Message string
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Options of a Publisher. The zero value is good for a node's private listener.
type Options struct {
	// Token gets the token for an address of pushfleetd --api. It is asked before each request.
	Token func(context.Context) (string, error)
	// Transport is nil for http.DefaultTransport.
	Transport http.RoundTripper
}

const (
	unansweredMax = 10_000
	batchMax      = 500              // messages in one request
	batchBytes    = 200 << 10        // in one request; nginx allows 1 MiB by default
	patience      = 45 * time.Second // nodes know an ID for a minute
)

// Publisher sends messages in their order. Its methods may be called from several goroutines.
type Publisher struct {
	nodes   []string
	options Options
	name    string        // begins the IDs
	room    chan struct{} // holds one per unanswered message

	// Owned by run.
	node     int          // that has answered last
	bytesMax int          // of a request; less than batchBytes after a proxy has refused a request as too large
	isolated map[int]bool // the nodes that were left since a node last reached the fleet

	mu      sync.Mutex
	made    int
	waiting []*message
	idle    chan struct{} // closed when nothing waits; nil: nothing does

	unreported error // the first failure, since the last Flush, of a message without a callback
}

type message struct {
	line    []byte
	id      string // as a node reports it
	until   time.Time
	again   bool // a node may have had it
	store   bool // its class is stored
	isChunk bool
	done    func(Result, error)

	earlier Result // what the earlier attempts have counted
}

// New returns a publisher to the nodes of one fleet, such as http://127.0.0.1:7401. It switches to the next URL
// when a node does not respond, or when a URL is wrong.
func New(nodes []string, o Options) *Publisher {
	if len(nodes) == 0 {
		nodes = []string{""} // messages fail as for any invalid URL
	}
	return &Publisher{nodes: nodes, options: o, bytesMax: batchBytes, isolated: map[int]bool{}, name: rand.Text()[:12], room: make(chan struct{}, unansweredMax)}
}

// Send sends a message and returns what became of it. If ctx ends before that is known, the message may
// be sent all the same. A refusal by the node is an *Error.
func (p *Publisher) Send(ctx context.Context, m Message) (Result, error) {
	return p.send(ctx, m, chunk{})
}

func (p *Publisher) send(ctx context.Context, m Message, c chunk) (Result, error) {
	type answer struct {
		Result
		error
	}
	answered := make(chan answer, 1)
	if err := p.queue(ctx, m, c, func(r Result, err error) { answered <- answer{r, err} }); err != nil {
		return Result{}, err
	}
	select {
	case a := <-answered:
		return a.Result, a.error
	case <-ctx.Done():
		return Result{}, ctx.Err()
	}
}

// Queue has a message sent behind all before it. It waits while 10,000 are unanswered. done, if it is
// not nil, is told what became of the message, and must not wait.
func (p *Publisher) Queue(ctx context.Context, m Message, done func(Result, error)) error {
	return p.queue(ctx, m, chunk{}, done)
}

func (p *Publisher) queue(ctx context.Context, m Message, c chunk, done func(Result, error)) error {
	if err := jsontext.CheckNames([]string{m.User, m.Group, m.ID, m.Key, m.Event, m.From}, m.Users, m.Groups); err != nil {
		return err
	}
	data, err := json.Marshal(m.Data)
	if err != nil {
		return fmt.Errorf("encode message data: %w", err)
	}
	select {
	case p.room <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.made++; m.ID == "" {
		m.ID = fmt.Sprintf("%s:%d", p.name, p.made)
	}
	p.waiting = append(p.waiting, &message{line: encode(m, c, data), id: m.ID, isChunk: c.Chunk != 0,
		until: time.Now().Add(patience), store: m.Class == "stored" || m.Replace, done: done})
	if p.idle == nil {
		p.idle = make(chan struct{})
		go p.run() // ends when nothing waits
	}
	return nil
}

// Flush returns when no message is unanswered. A program calls it before it ends. If a message that was queued without
// a callback has failed since the last Flush, the error is that of the first such message.
func (p *Publisher) Flush(ctx context.Context) error {
	p.mu.Lock()
	idle := p.idle
	p.mu.Unlock()
	if idle != nil {
		select {
		case <-idle:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.unreported
	p.unreported = nil
	return err
}

// encode writes the line of a message.
func encode(m Message, c chunk, data json.RawMessage) []byte {
	ttl := ""
	if m.TTL > 0 {
		ttl = fmt.Sprintf("%dms", (m.TTL+time.Millisecond-1)/time.Millisecond)
	}
	line, err := json.Marshal(struct {
		User  string          `json:"user,omitempty"`
		Users []string        `json:"users,omitempty"`
		Group string          `json:"group,omitempty"`
		Data  json.RawMessage `json:"data"`
		ID    string          `json:"id"`
		Class string          `json:"class,omitempty"`
		TTL   string          `json:"ttl,omitempty"`
		Key   string          `json:"key,omitempty"`

		Groups  []string `json:"groups,omitempty"`
		Event   string   `json:"event,omitempty"`
		From    string   `json:"from,omitempty"`
		Except  string   `json:"except,omitempty"`
		Retain  bool     `json:"retain,omitempty"`
		Replace bool     `json:"replace,omitempty"`

		AckTimeout float64 `json:"ack_timeout,omitempty"`
		EventTime  int64   `json:"event_time,omitempty"`
		chunk
	}{m.User, m.Users, m.Group, data, m.ID, m.Class, ttl, m.Key, m.Groups, m.Event, m.From, m.Except, m.Retain, m.Replace, m.AckTimeout.Seconds(), millis(m.EventTime), c})
	if err != nil {
		panic(err) // strings, and data that was encoded before
	}
	return append(line, '\n')
}

// millis returns the milliseconds since 1970, or 0 for the zero time.
func millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}
