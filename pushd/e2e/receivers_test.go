//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	pushclient "github.com/pushfleet/pushfleet/client"
)

// receiverKind is a way to receive messages.
type receiverKind string

// The kinds that do not run in testdata/receivers, or that have weaker guarantees.
const (
	goClient    receiverKind = "go"
	eventSource receiverKind = "eventsource"
	pusherJS    receiverKind = "pusher-js"
)

func receiverKinds() []receiverKind {
	return []receiverKind{"js-websocket", "js-stream", "js-poll", goClient, "manual-poll", eventSource, pusherJS}
}

// exact reports whether a client keeps a position for everything that it receives.
func (k receiverKind) exact() bool { return k != eventSource && k != pusherJS }

func (k receiverKind) polls() bool { return strings.HasSuffix(string(k), "poll") }

// The groups, by the reason for which a receiver is a member.
const (
	subscribedGroup = "shop:subscribed"
	followedGroup   = "followed"
	tokenGroup      = "token"
)

// recipient is one client, with a user of its own.
type recipient struct {
	kind   receiverKind
	user   string
	idle   bool         // it gets no messages to its user
	link   *delayedLink // to the balancer, with a round trip of 100 ms
	events []timedEvent
}

type timedEvent struct {
	event
	at time.Time
}

// receivers records what clients of every kind receive.
type receivers struct {
	mu   sync.Mutex
	all  []*recipient
	stop func()
}

const eventSourceScript = `{
	const client = %q, source = new EventSource(%q);
	source.onmessage = e => emit({ client, event: "data", code: JSON.parse(e.data).data });
	source.addEventListener("hello", () => emit({ client, event: "open" }));
	source.addEventListener("gap", e => emit({ client, event: "gap", text: e.data }));
	source.onerror = () => source.readyState === EventSource.CLOSED && emit({ client, event: "closed" });
}`

// startReceivers connects some clients of each kind.
func startReceivers(t *testing.T, f *balancedFleet, each int) *receivers {
	modules(t)
	bundle := filepath.Join(t.TempDir(), "receivers.cjs")
	output(t, nil, tool(t, "../../clients/js/node_modules/.bin/esbuild"), "testdata/receivers/main.mjs", "--bundle", "--platform=node", "--outfile="+bundle)
	page := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html></html>") }))
	t.Cleanup(page.Close)
	inNode := drive(t, nil, tool(t, "node"), bundle)
	inBrowser := drive(t, []string{"CHROMIUM=" + tool(t, "chromium")}, tool(t, "node"), "browser.mjs", page.URL)
	ctx, cancel := context.WithCancel(t.Context())
	rs := &receivers{stop: func() {
		cancel()
		inNode.in.(io.Closer).Close()
		inBrowser.in.(io.Closer).Close()
	}}
	for _, kind := range receiverKinds() {
		for i := range each {
			r := &recipient{kind: kind, user: fmt.Sprint(kind, "-", i), idle: i == 0, link: newDelayedLink(t, f.front, 50*time.Millisecond)}
			if kind == pusherJS {
				r.user = "shop:" + r.user
			}
			rs.all = append(rs.all, r)
		}
	}
	for _, d := range []*driver{inNode, inBrowser} {
		go func() { // ends with the program
			for e := range d.events {
				rs.record(e)
			}
		}()
	}
	for _, r := range rs.all {
		url := "http://" + r.link.Addr().String() + "/connect"
		token := f.enroll(r)
		switch r.kind {
		case goClient:
			go rs.runGoClient(ctx, r.user, url, token) // ends with ctx
		case eventSource:
			inBrowser.do(map[string]any{"run": fmt.Sprintf(eventSourceScript, r.user, url+"?subscribe="+subscribedGroup+"&token="+token)})
		default:
			inNode.do(map[string]any{"kind": r.kind, "client": r.user, "url": url, "token": token})
		}
	}
	eventually(t, "all clients are connected", func() bool { return len(rs.without(func(e event) bool { return e.Event == "open" })) == 0 })
	return rs
}

// enroll makes a receiver's user a follower, and returns their token.
func (f *balancedFleet) enroll(r *recipient) string {
	if r.kind == pusherJS {
		return ""
	}
	eventually(f.t, "the user follows a group", func() bool {
		_, err := f.nodes[0].API.Follow(f.t.Context(), r.user, followedGroup)
		return err == nil
	})
	claims := jwt.MapClaims{"sub": r.user, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(), "groups": []string{tokenGroup}, "binds": []string{subscribedGroup}}
	token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(balancedSecret))
	if err != nil {
		f.t.Fatal(err)
	}
	return token
}

func (rs *receivers) runGoClient(ctx context.Context, user, url, token string) {
	c := pushclient.New(url, pushclient.Options{
		Token:  func(context.Context) (string, error) { return token, nil },
		OnOpen: func() { rs.record(event{Client: user, Event: "open"}) },
		OnMessage: func(_ context.Context, m pushclient.Message) error {
			number, err := strconv.Atoi(string(m.Data))
			rs.record(event{Client: user, Event: "data", Code: number})
			return err
		},
		OnGap: func(_ context.Context, g pushclient.Gap) error {
			rs.record(event{Client: user, Event: "gap", Text: fmt.Sprint(g)})
			return nil
		},
	})
	c.Subscribe(subscribedGroup, pushclient.SubscriptionOptions{})
	rs.record(event{Client: user, Event: "closed", Text: fmt.Sprint(c.Run(ctx))})
}

func (rs *receivers) record(e event) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		if r.user == e.Client {
			r.events = append(r.events, timedEvent{e, time.Now()})
		}
	}
}

// without returns the receivers that have had no matching event.
func (rs *receivers) without(matches func(event) bool) (found []*recipient) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		if !slices.ContainsFunc(r.events, func(e timedEvent) bool { return matches(e.event) }) {
			found = append(found, r)
		}
	}
	return found
}

// latest describes the last event of a receiver, which tells one that has ended from one that is late.
func (rs *receivers) latest(r *recipient) string {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if len(r.events) == 0 {
		return "it has had no event"
	}
	e := r.events[len(r.events)-1]
	return fmt.Sprintf("its last event was %q, %v ago", e.Event, time.Since(e.at).Round(time.Second))
}

// take returns copies of the receivers, and forgets their events.
func (rs *receivers) take() (taken []recipient) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		taken = append(taken, *r)
		r.events = nil
	}
	return taken
}
