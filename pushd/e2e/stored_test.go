//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// follower is a client as docs/protocol.md has it: it keeps the last position, and comes
// back with it.
type follower struct {
	t     *testing.T
	user  string
	proto string
	last  string
	had   atomic.Int64 // messages 1 to had came, in order
	twice atomic.Int64
}

func (l *follower) run(ctx context.Context, address string) {
	for ctx.Err() == nil {
		at := fmt.Sprintf("://%s/connect?resume=1&user=%s&last=%s", address, l.user, l.last)
		if l.proto == "ws" {
			l.websocket(ctx, "ws"+at)
		} else {
			l.http(ctx, "http"+at)
		}
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func (l *follower) websocket(ctx context.Context, url string) {
	c, rest, _, err := ws.Dialer{Timeout: time.Second}.Dial(ctx, url)
	if err != nil {
		return
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if rest == nil {
		rest = bufio.NewReader(c)
	}
	for {
		text, err := wsutil.ReadServerText(readWriter{rest, c})
		if err != nil {
			return
		}
		l.take(text)
	}
}

type readWriter struct {
	io.Reader
	io.Writer
}

func (l *follower) http(ctx context.Context, url string) {
	if l.proto == "poll" {
		url += "&poll=5"
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		l.t.Error(err)
		return
	}
	if l.proto == "sse" {
		r.Header.Set("Accept", "text/event-stream")
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	for s := bufio.NewScanner(resp.Body); s.Scan(); {
		if text := strings.TrimPrefix(s.Text(), "data: "); strings.HasPrefix(text, "{") {
			l.take([]byte(text))
		}
	}
}

func (l *follower) take(text []byte) {
	var f struct {
		Pos  string
		Data int64
	}
	if err := json.Unmarshal(text, &f); err != nil {
		l.t.Errorf("%s: %v in %s", l.user, err, text)
	}
	if f.Pos != "" {
		l.last = f.Pos
	}
	switch had := l.had.Load(); {
	case f.Data == 0:
	case f.Data == had+1:
		l.had.Add(1)
	case f.Data > had:
		l.t.Errorf("%s gets %d after %d", l.user, f.Data, had)
	default:
		l.twice.Add(1)
	}
}

// TestStoredMessagesArrive ends the node in every way while messages are stored: each
// comes to its user at least once, and in order.
func TestStoredMessagesArrive(t *testing.T) {
	t.Parallel()
	b := newBuilds(t)
	dir := shortDir(t)
	flags := []string{"--inbox", "1", "--state-dir", dir, "--auth", "none", "--knob", "inbox.messages_max=1000"} // a client may be behind by all
	p := serving(t, launchAt(t, b.installed, flags...))
	flags = append(flags, "--listen", p.client[0], "--private", p.private)

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var all []*follower
	const each = 150
	clients, private := p.client[0], p.private
	for i, proto := range []string{"ws", "sse", "stream", "poll", "ws", "sse", "poll"} {
		l := &follower{t: t, user: fmt.Sprint(proto, "-", i), proto: proto}
		all = append(all, l)
		running.Go(func() { l.run(ctx, clients) })
		running.Go(func() {
			api := pushdapi.New(private, pushdapi.Options{Timeout: patience})
			defer api.Close()
			for n := 1; n <= each && ctx.Err() == nil; {
				m := pushdapi.Send{User: l.user, Class: "stored", ID: fmt.Sprint(n), Data: fmt.Append(nil, n)}
				if r, err := api.Send(ctx, m); err == nil && (r.Stored == 1 || r.Dropped["duplicate"] == 1) {
					n++
				}
				select {
				case <-ctx.Done():
				case <-time.After(5 * time.Millisecond):
				}
			}
		})
	}
	reached := func(n int64) func() bool {
		return func() bool {
			for _, l := range all {
				if l.had.Load() < n {
					return false
				}
			}
			return true
		}
	}
	show := func() string {
		s := p.text()
		for _, l := range all {
			s += fmt.Sprintf("\n%s had %d, %d of them again, last %s", l.user, l.had.Load(), l.twice.Load(), l.last)
		}
		return s
	}
	eventually(t, "messages come", reached(each/5), show)
	p.killed = true
	p.signal(syscall.SIGKILL)
	p.exit()
	p = serving(t, launchAt(t, b.installed, flags...))
	eventually(t, "messages come after a kill", reached(2*each/5), show)
	b.install()
	if _, err := p.upgrade(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "messages come after an upgrade", reached(3*each/5), show)
	p.stop()
	p = serving(t, launchAt(t, b.installed, flags...))
	eventually(t, "all messages come", reached(each), show)
	t.Log(show()[len(p.text()):])
}
