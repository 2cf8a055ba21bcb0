//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/pushctl/swarm"
)

// crowd is the clients of all users. Each does what docs/protocol.md asks of a
// client: it keeps its last position, acknowledges, and comes back to any node after
// a time that depends on why its connection ended.
type crowd struct {
	dropped atomic.Int64 // connections that ended or failed, except finished polls

	h       *history
	fleet   *fleet
	monitor *monitor
	swarms  []*swarm.Swarm // one per node; a client has the same number in each
	devices []device       // by number of the client
	open    atomic.Int64
	adrift  atomic.Int64 // were sent away without an address
	over    chan struct{}
	dead    time.Duration // a connection that is silent for so long is given up

	foundAfter time.Duration // the longest until a node knew where a user is

	mu    sync.Mutex
	wrong []string // what no client should see
}

// device is a client's connection. It has one at a time.
type device struct {
	mu    sync.Mutex
	token string
	proto push.Proto
	fresh bool // comes back without its position now and then, and never acknowledges
	node  int
	open  bool // said hello
	met   bool // ever
	live  bool // has a connection, or an attempt under way
	heard time.Time
	pos   string
	group string // that it resumes, with the @ for its position; empty if it takes gaps instead
	gpos  string
	code  int // of a close frame
	tries int
	told  string // where to go next
}

// frame is what a client reads of a frame.
type frame struct {
	Type   string
	Seq    uint32
	Pos    string
	Group  string
	Gpos   string
	Code   any // a number in a close frame, a word in an error frame
	Reason string
	URLs   []string
	Data   struct{ N *uint32 }
}

// newCrowd makes n clients, every twentieth of them a second one of a user, who are in
// a group with some others, and waits until all are connected.
func newCrowd(t testing.TB, f *fleet, h *history, n int, silence time.Duration, together bool) *crowd {
	t.Helper()
	c := &crowd{h: h, fleet: f, monitor: newMonitor(f, h.began), devices: make([]device, n), over: make(chan struct{}), dead: silence}
	for i := range c.devices {
		user := i
		if i%20 == 10 {
			user = i - 1
		}
		group := 1 + user/20 // of 20 users, who come by all transports
		h.clients = append(h.clients, client{user: user, group: group})
		d := &c.devices[i]
		d.proto, d.fresh = push.ProtoWS, i%7 == 3
		if i%3 > 0 {
			d.group = groupName(group) + "@"
		}
		switch i % 10 {
		case 7:
			d.proto = push.ProtoSSE
		case 8:
			d.proto = push.ProtoPoll
		}
		if together {
			d.told = f.nodes[0].addr
		}
		claims := jwt.MapClaims{"sub": userName(user), "iat": time.Now().Unix(), "exp": time.Now().Add(24 * time.Hour).Unix(), "groups": []string{groupName(group)}}
		var err error
		if d.token, err = jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(f.key); err != nil {
			t.Fatal(err)
		}
	}
	source := f.lan.More(1 + n/10_000)
	for i, x := range f.nodes {
		s, err := swarm.New(swarm.Options{Target: netip.MustParseAddrPort(x.addr), Conns: n, Manual: true, Source: source, Unshare: n > 5000,
			Hooks: swarm.Hooks{
				Message: func(conn int, msg []byte) { c.message(i, conn, msg) },
				Closed:  c.closed,
				Failed:  c.closed,
			}})
		if err != nil {
			t.Fatal(err)
		}
		s.Start(context.Background())
		c.swarms = append(c.swarms, s)
	}
	t.Cleanup(c.end)
	for i := range c.devices {
		c.later(i, time.Duration(rand.Int64N(int64(time.Second)*int64(1+n/3000))))
	}
	go c.watch() // ended by end
	c.whole(t)
	return c
}

func (c *crowd) end() {
	close(c.over)
	for _, s := range c.swarms {
		_ = s.Close()
	}
}

// whole waits until all clients are connected.
func (c *crowd) whole(t testing.TB) {
	t.Helper()
	defer func() {
		if t.Failed() {
			t.Logf("%d of %d clients are connected; %s", c.open.Load(), len(c.devices), c.missing())
		}
	}()
	testlan.Within(t, 3*testlan.Patience, "all clients are connected", func() bool { return c.open.Load() >= int64(len(c.devices)-c.polls()) && c.missing() == "" })
}

// polls is how many clients may be between two requests.
func (c *crowd) polls() int { return len(c.devices)/10 + 1 }

// missing names some clients that are not connected.
func (c *crowd) missing() string {
	var out []string
	for i := range c.devices {
		d := &c.devices[i]
		d.mu.Lock()
		if between := d.proto == push.ProtoPoll && d.tries == 0 && d.met; !d.open && !between && len(out) < 5 {
			out = append(out, fmt.Sprintf("client %d (%s) at %s, tries %d, last code %d", i, d.proto, c.fleet.nodes[d.node].id, d.tries, d.code))
		}
		d.mu.Unlock()
	}
	return strings.Join(out, "; ")
}

// later connects a client to any node after a while.
func (c *crowd) later(i int, after time.Duration) {
	time.AfterFunc(after, func() {
		select {
		case <-c.over:
		default:
			c.connect(i, rand.IntN(len(c.swarms)))
		}
	})
}

func (c *crowd) connect(i, node int) {
	d := &c.devices[i]
	d.mu.Lock()
	if d.fresh && d.tries == 0 && rand.IntN(4) == 0 {
		d.pos, d.gpos = "", ""
	}
	for at, n := range c.fleet.nodes {
		if strings.Contains(d.told, n.addr) {
			node, d.told = at, ""
		}
	}
	r := swarm.Request{Token: d.token, Proto: d.proto, Query: "ping=text&resume=1&last=" + d.pos}
	if d.group != "" {
		r.Query += "&subscribe=" + d.group + d.gpos
	}
	d.node, d.live, d.heard, d.code = node, true, time.Now(), 0
	d.mu.Unlock()
	if err := c.swarms[node].Dial(i, r); err != nil {
		c.closed(i, err.Error())
	}
}

// closed is called once for each connection that ended or never began.
func (c *crowd) closed(i int, reason string) {
	d := &c.devices[i]
	d.mu.Lock()
	defer d.mu.Unlock()
	d.live = false
	if d.open {
		d.open = false
		c.open.Add(-1)
		c.h.clients[i].notes = append(c.h.clients[i].notes, note{at: c.h.now(), what: disconnected})
	}
	if n, err := strconv.Atoi(strings.SplitN(reason, " ", 2)[0]); err == nil {
		d.code = n
	}
	if d.code >= 4000 && d.code < 4100 || strings.HasPrefix(reason, "malformed") {
		c.complain("client %d was turned away by %s: %s", i, c.fleet.nodes[d.node].id, reason)
	}
	if reason == swarm.PollDone {
		node := d.node
		time.AfterFunc(0, func() { c.connect(i, node) })
		return
	}
	c.dropped.Add(1)
	wait := time.Second << min(d.tries, 3)
	if d.code >= 4200 && d.code < 4300 && d.tries == 0 {
		wait = 1
	}
	d.tries++
	c.later(i, time.Duration(rand.Int64N(int64(wait))))
}

func (c *crowd) complain(format string, a ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.wrong) < 20 {
		c.wrong = append(c.wrong, fmt.Sprintf(format, a...))
	}
}

// message is called with every frame.
func (c *crowd) message(node, i int, text []byte) {
	var f frame
	if err := json.Unmarshal(text, &f); err != nil {
		c.complain("client %d got %q: %v", i, text, err)
		return
	}
	d := &c.devices[i]
	d.mu.Lock()
	defer d.mu.Unlock()
	d.heard = time.Now()
	s := note{at: c.h.now()}
	if f.Gpos != "" || f.Type == "gap" && f.Group != "" {
		d.gpos = f.Gpos
	}
	switch f.Type {
	case "hello":
		if s.what = cameBack; d.pos == "" {
			s.what = cameNew
		}
		s.msg = uint32(node)
		d.open, d.met, d.tries = true, true, 0
		c.open.Add(1)
	case "gap":
		if s.what = gap; f.Group != "" {
			s.what = groupGap
		}
	case "":
		if f.Data.N == nil {
			c.complain("client %d got %s", i, text)
			return
		}
		s.what, s.msg = got, *f.Data.N
		if d.proto == push.ProtoWS && !d.fresh {
			_ = c.swarms[node].Send(i, fmt.Appendf(nil, `{"type":"ack","seq":%d}`, f.Seq))
		}
	case "close":
		code, _ := f.Code.(float64)
		d.code = int(code)
		return
	case "error": // the close code follows
		if f.Code != "busy" {
			c.complain("client %d got %s", i, text)
		}
		return
	case "drain":
		if d.told = cmp.Or(f.URLs...); d.told == "" {
			c.adrift.Add(1)
		}
		return
	default: // ping or position
		d.pos = cmp.Or(f.Pos, d.pos)
		return
	}
	if f.Pos != "" {
		d.pos = f.Pos
	}
	c.h.clients[i].notes = append(c.h.clients[i].notes, s)
}

// wander has one client after the other hang up and come back at once, until ctx ends.
func (c *crowd) wander(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(3 * time.Millisecond) {
		i := rand.IntN(len(c.devices))
		d := &c.devices[i]
		d.mu.Lock()
		if d.proto == push.ProtoPoll {
			d.told = c.fleet.nodes[rand.IntN(len(c.swarms))].addr
		} else if d.open {
			d.code = 4200
			_ = c.swarms[d.node].Hang(i, false) // closed follows
		}
		d.mu.Unlock()
	}
}

// watch gives up connections that are silent.
func (c *crowd) watch() {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-c.over:
			return
		case <-tick.C:
		}
		for i := range c.devices {
			d := &c.devices[i]
			d.mu.Lock()
			if d.live && time.Since(d.heard) > c.dead {
				_ = c.swarms[d.node].Hang(i, false) // closed follows
				d.heard = time.Now()
			}
			d.mu.Unlock()
		}
	}
}
