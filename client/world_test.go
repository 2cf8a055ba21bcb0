package client

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"
)

// world is a client and the node that it talks to, in a bubble whose time the test moves.
type world struct {
	*Client
	t      *testing.T
	stop   context.CancelFunc
	ended  chan error
	refuse func() (int, string) // status and body in place of a line; nil: let in

	mu      sync.Mutex
	lines   []*end
	reports []string // the address and the body of each
	seen    []string // messages, gaps, and what becomes of the connection
}

// inWorld runs a test with a client that is connecting.
func inWorld(t *testing.T, o Options, test func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, ended: make(chan error, 1)}
		w.start(o)
		test(w)
		w.stop()
		time.Sleep(time.Minute) // nothing may run any more
	})
}

func (w *world) start(o Options) {
	note := func(s string, args ...any) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seen = append(w.seen, fmt.Sprintf(s, args...))
	}
	if o.OnMessage == nil {
		o.OnMessage = func(_ context.Context, m Message) error { note("%s", m.Data); return nil }
	}
	if o.OnGap == nil {
		o.OnGap = func(_ context.Context, g Gap) error { note("gap %s%v", g.Reason, g.Groups); return nil }
	}
	o.OnPresence = func(_ context.Context, p Presence) error { note("%s %v %s", p.User, p.Joined, p.Group); return nil }
	o.OnOpen = func() { note("open") }
	o.OnLost = func(why error, retry time.Duration) { note("lost: %v", why) }
	o.Transport = w
	w.Client = New("wss://push.example/connect?a=1", o)
	w.run()
}

func (w *world) run() {
	ctx, stop := context.WithCancel(w.t.Context())
	w.stop = stop
	go func() { w.ended <- w.Run(ctx) }() // ends with ctx
	synctest.Wait()
}

// RoundTrip is the network.
func (w *world) RoundTrip(r *http.Request) (*http.Response, error) {
	w.mu.Lock()
	refuse := w.refuse
	if r.Method == http.MethodPost {
		defer w.mu.Unlock()
		body, _ := io.ReadAll(r.Body)
		if r.Header.Get("Content-Type") != "text/plain; charset=utf-8" { // the handler in the guide reads nothing else
			w.t.Errorf("a report has the headers %v", r.Header)
		}
		w.reports = append(w.reports, r.URL.String()+" "+string(body))
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}
	w.mu.Unlock()
	if refuse != nil {
		status, body := refuse()
		return &http.Response{StatusCode: status, Status: fmt.Sprint(status), Body: io.NopCloser(strings.NewReader(body))}, nil
	}
	_, response := w.open(r)
	return response, nil
}

// open takes a client in.
func (w *world) open(r *http.Request) (*end, *http.Response) {
	here, there := net.Pipe()
	e := &end{conn: there, host: r.URL.Host, query: r.URL.Query(), token: strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), came: time.Now()}
	w.mu.Lock()
	w.lines = append(w.lines, e)
	w.mu.Unlock()
	go e.read() // ends with the line
	h := http.Header{"Sec-Websocket-Accept": {accept(r.Header.Get("Sec-WebSocket-Key"))}}
	return e, &http.Response{StatusCode: http.StatusSwitchingProtocols, Header: h, Body: here}
}

// end is the node's end of a line.
type end struct {
	receipts []string // the values of the field handled, which sent omits

	conn  net.Conn
	query url.Values
	host  string
	token string
	came  time.Time

	mu   sync.Mutex
	sent []string // commands
	gone bool
}

// readFromClient returns the payload of a client's next frame, and whether the connection is still open after it.
func readFromClient(in io.Reader) (payload []byte, open bool) {
	h, err := ws.ReadHeader(in)
	if err != nil {
		return nil, false
	}
	payload = make([]byte, min(h.Length, 1<<20))
	if _, err := io.ReadFull(in, payload); err != nil {
		return nil, false
	}
	ws.Cipher(payload, h.Mask, 0)
	return payload, h.OpCode != ws.OpClose
}

func (e *end) read() {
	defer e.conn.Close()
	in := bufio.NewReader(e.conn)
	for open := true; open; {
		var text []byte
		text, open = readFromClient(in)
		e.mu.Lock()
		e.gone = text == nil
		if command, receipt, found := strings.Cut(string(text), `,"handled":`); found {
			e.receipts = append(e.receipts, strings.TrimSuffix(receipt, "}"))
			if command != `{"type":"ping"` {
				e.sent = append(e.sent, command+"}")
			}
		} else if !e.gone {
			e.sent = append(e.sent, string(text))
		}
		e.mu.Unlock()
	}
}

// commands returns what was sent since it was last called.
func (e *end) commands() []string {
	synctest.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	defer func() { e.sent = nil }()
	return e.sent
}

func (e *end) say(frames ...string) {
	for _, f := range frames {
		e.tell(f)
	}
	synctest.Wait()
}

func (e *end) tell(f string) { ws.WriteFrame(e.conn, ws.NewTextFrame([]byte(f))) }

func (e *end) hello(more string) { e.say(`{"type":"hello","ping_ms":25000` + more + `}`) }

// close ends the line, with a code if there is one.
func (e *end) close(code int, reason string) {
	if code != 0 {
		ws.WriteFrame(e.conn, ws.NewCloseFrame(ws.NewCloseFrameBody(ws.StatusCode(code), reason)))
	}
	e.conn.Close()
	synctest.Wait()
}

// answer obeys all commands but those about the refused.
func (e *end) answer(refused ...string) (said []string) {
	for _, text := range e.commands() {
		var c command
		json.Unmarshal([]byte(text), &c)
		said = append(said, c.Type+" "+c.Group+c.Token)
		if slices.Contains(refused, c.Group+c.Token) {
			e.say(fmt.Sprintf(`{"type":"error","ref":%d,"code":"forbidden","message":"no"}`, c.Ref))
		} else if c.Ref != 0 {
			e.say(fmt.Sprintf(`{"type":"ok","ref":%d,"ttl_ms":3600000}`, c.Ref))
		}
	}
	return said
}

// line returns the newest line.
func (w *world) line() *end {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.lines) == 0 {
		w.t.Fatal("no line was opened")
	}
	return w.lines[len(w.lines)-1]
}

// next waits for a new line, and returns it with how long it took.
func (w *world) next() (*end, time.Duration) {
	w.t.Helper()
	synctest.Wait()
	start, before := time.Now(), w.count()
	for w.count() == before {
		if time.Since(start) > time.Hour {
			w.t.Fatal("no new line within an hour")
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
	}
	return w.line(), time.Since(start)
}

func (w *world) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.lines)
}

// saw fails unless exactly that was seen since it was last called.
func (w *world) saw(want ...string) {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Equal(w.seen, want) {
		w.t.Errorf("saw %q, want %q", w.seen, want)
	}
	w.seen = nil
}
