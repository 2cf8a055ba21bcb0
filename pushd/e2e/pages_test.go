//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// browser drives a page that opens connections.
type browser struct {
	*driver
	site string // where the page comes from
}

func openBrowser(t *testing.T) *browser {
	t.Helper()
	chromium, node := tool(t, "chromium"), tool(t, "node")
	modules(t)
	site := httptest.NewServer(http.FileServer(http.Dir(".")))
	t.Cleanup(site.Close)
	return &browser{drive(t, []string{"CHROMIUM=" + chromium}, node, "browser.mjs", site.URL+"/page.html"), site.URL}
}

// open calls a function of the page: openWebSocket, openEventSource or openFetch.
func (b *browser) open(function, client, url string, options any) {
	b.t.Helper()
	arguments, err := json.Marshal([]any{client, url, options})
	if err != nil {
		b.t.Fatal(err)
	}
	b.do(map[string]any{"run": fmt.Sprintf("%s(...%s)", function, arguments)})
}

// told holds the next events of a client to what they must contain.
func (b *browser) told(client string, want ...string) {
	b.t.Helper()
	for _, w := range want {
		if e := b.next(client); !strings.Contains(e.String(), w) {
			b.t.Errorf("%s is told %q, want %q", client, e, w)
		}
	}
}

// TestPagesLearnWhatHappened: whatever goes wrong, a page is told so by what a
// browser lets it see.
func TestPagesLearnWhatHappened(t *testing.T) {
	t.Parallel()
	b := openBrowser(t)
	k := makeKeys(t)
	n := startPushd(t, append(k.flags, "--auth", "jwt", "--cors-allow-origins", b.site)...)
	token := func(life time.Duration) string { return sign(t, jwt.SigningMethodHS256, k.hs256, "ann", life) }
	ws, url := "ws://"+n.client[0]+"/connect?ping=text", "http://"+n.client[0]+"/connect?token="
	protocols := func(token string) []string { return []string{"push.v1", "push.token." + token} }

	late := token(-time.Hour)
	b.open("openWebSocket", "late ws", ws, protocols(late))
	b.told("late ws", "open", `"code":"expired"`, "close 4201 expired")
	b.open("openFetch", "late fetch", url+late, nil)
	b.told("late fetch", "open 401", `"code":"expired"`)
	b.open("openEventSource", "late sse", url+late, nil)
	b.told("late sse", "error 2") // closed for good: it does not come back with that token

	with := map[string]any{"credentials": "include", "withCredentials": true}
	b.open("openFetch", "fetch", url+token(time.Hour), with)
	b.told("fetch", "open 200", `"ttl_ms":3`)
	b.open("openEventSource", "sse", url+token(time.Hour), with)
	b.told("sse", "open", `"type":"hello"`)

	open := startPushd(t)
	b.open("openWebSocket", "own", "ws://"+open.client[0]+"/connect?user=ann", []string{})
	b.told("own", "open", `"type":"hello"`)
	b.do(map[string]any{"go": strings.Replace(b.site, "127.0.0.1", "localhost", 1) + "/page.html"}) // another host to a browser
	b.open("openWebSocket", "foreign", "ws://"+open.client[0]+"/connect?user=ann", []string{"push.v1"})
	b.told("foreign", "open", `"code":"cross_origin"`, "close 4000 auth")
	b.open("openWebSocket", "old", "ws://"+open.client[0]+"/connect?user=ann", []string{})
	b.told("old", "close 1006")
	b.open("openFetch", "foreign fetch", url+token(time.Hour), with)
	b.told("foreign fetch", "error")
	b.open("openWebSocket", "token", ws, protocols(token(time.Hour)))
	b.told("token", "open", `"type":"hello"`)
}

// TestSleepingPage: the machine of a page sleeps for longer than the node waits. Once
// awake the page learns that its connection has ended, and then what it has missed.
func TestSleepingPage(t *testing.T) {
	t.Parallel()
	b := openBrowser(t)
	n := startPushd(t, "--knob", "heartbeat.ws.interval=1s", "--knob", "heartbeat.ws.timeout=3s")
	url := "ws://" + n.client[0] + "/connect?user=ann&ping=text&resume=1&last="
	b.open("openWebSocket", "page", url, []string{"push.v1"})
	b.told("page", "open")
	var hello struct{ Pos string }
	if err := json.Unmarshal(b.next("page").Frame, &hello); err != nil || hello.Pos == "" {
		t.Fatalf("hello has position %q, %v", hello.Pos, err)
	}
	b.told("page", `"type":"ping"`, `"type":"ping"`)
	b.do(map[string]any{"signal": "SIGSTOP"})
	offline(t, n.API, "ann")
	pushNumbers(t, n.API, "ann", 1, 2, true)
	b.do(map[string]any{"signal": "SIGCONT"})
	// The browser answers the pings of the night first. If nobody is there any more it
	// takes the connection for lost, though the goodbye is next.
	if e := b.next("page", "close"); e.Code != 4200 && e.Code != 1006 {
		t.Errorf("awake it is told %v, want 4200 or 1006", e)
	}
	b.open("openWebSocket", "again", url+hello.Pos, []string{"push.v1"})
	for want := 1; want <= 2; want++ {
		if got := b.number("again"); got != want {
			t.Errorf("it has missed %d, want %d", got, want)
		}
	}
}
