//go:build long

package drills

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	random "math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

const phones = 60

// world is a fleet with phones that reconnect now and then, and a back end that sends them 20 messages a second.
type world struct {
	t      *testing.T
	ctx    context.Context
	secret []byte
	nodes  []*testnode.Node
	phones [phones]phone
	edit   atomic.Pointer[func(*pushdapi.Send)] // an empty User is not sent
}

// habits describe the behavior of a phone.
type habits struct {
	life, away               time.Duration // on average
	query                    string
	wrongKey, absent, frozen bool
	cut, leave               bool // end the current connection, without or with a close frame
}

type phone struct {
	mu sync.Mutex
	habits
	pos string
}

func (p *phone) get() habits {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.habits
}

func (p *phone) set(f func(*habits)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.habits)
}

func usual(h *habits) {
	*h = habits{life: 2 * time.Minute, away: 4 * time.Second, cut: h.frozen || h.query != ""}
}

func (w *world) must(err error) {
	if err != nil {
		w.t.Error(err)
	}
}

func newWorld(t *testing.T, nodes int) *world {
	w := &world{t: t, ctx: t.Context(), secret: []byte(rand.Text() + rand.Text())}
	file := filepath.Join(t.TempDir(), "secret")
	w.must(os.WriteFile(file, w.secret, 0o600))
	var keepers []string
	if nodes > 1 {
		keepers = testkeeper.Start(t, 1, nil).Addresses()
	}
	for i := range nodes {
		w.nodes = append(w.nodes, testnode.Start(t, func(c *testnode.Config) {
			c.NodeName, c.Loops, c.Auth, c.JWT.HS256SecretFile = fmt.Sprint("gw-", i+1), 1, "jwt", file
			c.ProxyTrusted = nil // which no address list would apply to
			if keepers != nil {
				c.Keeper.Addresses, c.Fleet.Listen = keepers, "127.0.0.1:0"
			}
		}))
	}
	for i := range w.phones {
		w.phones[i].set(usual)
		go w.runPhone(i)
	}
	w.repeat(50*time.Millisecond, func(int) {
		m := pushdapi.Send{User: fmt.Sprint("u", random.IntN(phones)), Data: []byte("1")}
		if edit := w.edit.Load(); edit != nil {
			(*edit)(&m)
		}
		if m.User != "" {
			_, _ = w.nodes[random.IntN(nodes)].API.Send(w.ctx, m) // refusals are part of some drills
		}
	})
	return w
}

// repeat calls f at random times with a mean interval, until stop is called.
func (w *world) repeat(every time.Duration, f func(i int)) (stop func()) {
	ctx, stop := context.WithCancel(w.ctx)
	go func() {
		for i := 0; pause(ctx, time.Duration(random.ExpFloat64()*float64(every))); i++ {
			f(i)
		}
	}()
	return stop
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// change gives the first phones other habits.
func (w *world) change(count int, f func(*habits)) (undo func()) {
	each := func(f func(*habits)) {
		for i := range count {
			w.phones[i].set(f)
		}
	}
	each(f)
	return func() { each(usual) }
}

func (w *world) publish(edit func(*pushdapi.Send)) (undo func()) {
	w.edit.Store(&edit)
	return func() { w.edit.Store(nil) }
}

func (w *world) knob(name, value, before string) (undo func()) {
	set := func(value string) {
		_, err := w.nodes[0].API.SetKnob(w.ctx, name, pushdapi.KnobSet{Value: value})
		w.must(err)
	}
	set(value)
	return func() { set(before) }
}

func (w *world) token(user string, wrongKey bool) string {
	secret := w.secret
	if wrongKey {
		secret = append([]byte("x"), secret...)
	}
	token, err := backend.SignToken(secret, backend.Claims{User: user, TTL: time.Hour})
	w.must(err)
	return token
}

func (w *world) runPhone(i int) {
	p := &w.phones[i]
	transport := &http.Transport{DisableKeepAlives: true, DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, 0, byte(i+1))}}).DialContext}
	for away := time.Duration(0); pause(w.ctx, time.Duration((0.5+random.Float64())*float64(away))); away = p.get().away {
		p.set(func(h *habits) { h.cut, h.leave = false, false })
		if n := w.nodes[random.IntN(len(w.nodes))]; !p.get().absent && n.Ready() == nil {
			w.connect(p, n, w.token(fmt.Sprint("u", i), p.get().wrongKey), transport)
		}
	}
}

// connect runs one session of a phone.
func (w *world) connect(p *phone, n *testnode.Node, token string, transport http.RoundTripper) {
	ctx, cut := context.WithCancel(w.ctx)
	defer cut()
	url := "http://" + n.Client() + "/connect?resume=1" + p.get().query
	if p.pos != "" {
		url += "&last=" + p.pos
	}
	conn, err := client.Dial(ctx, url, client.DialOptions{Token: token, Transport: transport})
	if err != nil {
		return
	}
	go func() {
		const tick = 500 * time.Millisecond
		for pause(ctx, tick) {
			h := p.get()
			tunnel := !h.frozen && random.Float64() < tick.Seconds()/h.life.Seconds()
			if h.leave || tunnel && random.IntN(2) == 0 {
				conn.Close()
			}
			if h.cut || h.leave || tunnel {
				cut()
			}
		}
	}()
	for {
		for p.get().frozen && pause(ctx, time.Second) {
		}
		text, err := conn.Next(0)
		var frame struct{ Pos string }
		if err != nil || json.Unmarshal(text, &frame) != nil {
			return
		}
		if frame.Pos != "" {
			p.pos = frame.Pos
		}
	}
}
