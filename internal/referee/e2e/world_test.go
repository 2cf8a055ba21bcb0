//go:build e2e

// Package e2e is the referee of the instruments. Real clients record what they were owed, what they got and when. A
// seed chooses a crowd, a workload and a change, and the referee compares the claims of pushctl with those records.
//
// BIN is the folder of the programs, which may be those of an earlier release. "make referee" runs the long sets.
package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	random "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// workload describes a fleet and its traffic.
type workload struct {
	seed         uint64 // of the crowd
	nodes, users int
	tinyApp      int     // of the users, who belong to the application admin
	smallApp     int     // of the users, who belong to the application chat; the others belong to shop
	roomSize     int     // each user is in one room
	rate         float64 // messages per second to single users
	roomRate     float64 // and to rooms
	stored       float64 // the share of the messages to users that is stored
	mixed        bool    // adds bursts, short visits, slow readers and a second group for each user

	// These may be nil.
	forward func(user, report string)     // is the reportUrl of all clients
	start   func(*world)                  // replaces startNodes
	equip   func(*phone, *random.Rand)    // changes a client before it runs
	route   func(*phone) (address string) // replaces the clients' home nodes; they then back off as our libraries do
}

// world is a running workload.
type world struct {
	workload
	t        *testing.T
	ctx      context.Context
	programs string
	secret   []byte
	fleet    []*node
	phones   []*phone
	crowd    crowd
	members  map[string][]*phone // by group
	records  records
	edit     atomic.Pointer[func(to *phone, m *pushdapi.Send)] // changes what the back end sends; to is nil for a room
	silent   atomic.Bool                                       // the back end has nothing to send
}

type node struct {
	*testprogram.Node
	api     *pushdapi.Client
	clients string // address
	closed  atomic.Bool
}

func programs(t *testing.T) string {
	if os.Getenv("BIN") == "" {
		t.Skip("needs BIN, the folder of the built programs")
	}
	return os.Getenv("BIN")
}

func newWorld(t *testing.T, load workload) *world {
	w := &world{workload: load, t: t, ctx: t.Context(), programs: programs(t), secret: []byte(rand.Text() + rand.Text())}
	if w.start == nil {
		w.start = (*world).startNodes
	}
	w.start(w)
	r := random.New(random.NewPCG(w.seed, 0))
	w.crowd = newCrowd(r)
	w.members = map[string][]*phone{}
	for i := range w.users {
		p := newPhone(w, i, r)
		if w.equip != nil {
			w.equip(p, r)
		}
		w.phones = append(w.phones, p)
		for _, group := range p.groups {
			w.members[group] = append(w.members[group], p)
		}
	}
	for _, p := range w.phones {
		go p.run() // until the test ends
	}
	repeat(w.ctx, w.rate, func() { w.sendToUser(w.phones[random.IntN(w.users)]) })
	repeat(w.ctx, w.rate/10, w.sendToOfflineUser)
	repeat(w.ctx, w.rate/200, func() { w.send(nil, pushdapi.Send{User: "shop:careless"}, nil, 70_000) }) // rightly refused
	repeat(w.ctx, w.roomRate, func() {
		groups := w.phones[random.IntN(w.users)].groups
		w.sendToGroup(groups[random.IntN(len(groups))])
	})
	if w.mixed {
		w.every(4*time.Second, func() { w.burst(w.phones[random.IntN(w.users)], 20, 200) })
	}
	return w
}

func (w *world) startNodes() {
	secretFile := filepath.Join(w.t.TempDir(), "secret")
	if err := os.WriteFile(secretFile, w.secret, 0o600); err != nil {
		w.t.Fatal(err)
	}
	for i := range w.nodes {
		flags := []string{"--node-name", fmt.Sprint("gw-", i+1), "--loops", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", secretFile,
			"--app", "shop", "--app", "chat", "--app", "admin", "--fleet", "127.0.0.1:0", "--proxy-trusted", "192.0.2.1"}
		if i > 0 {
			flags = append(flags, "--keeper", filepath.Join(w.fleet[0].Dir, "keeper.sock"))
		} else {
			flags = append(flags, "--keeper-api", "127.0.0.1:0", "--keeper-raft", "127.0.0.1:0")
		}
		if w.stored > 0 && i == 0 {
			flags = append(flags, "--inbox", "1")
		}
		n := &node{Node: testprogram.Launch(w.t, w.programs, "", flags...)}
		n.WaitReady()
		n.api, n.clients = pushdapi.New(n.AdminSocket(), pushdapi.Options{}), n.ClientAddress()
		w.fleet = append(w.fleet, n)
	}
	if w.stored > 0 {
		w.fleet[0].Store(`"user":"first"`, "first", "1")
	}
}

// pause waits, and returns false if the context has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// repeat calls f at random times, rate times a second on average, until the context ends.
func repeat(ctx context.Context, rate float64, f func()) {
	running := make(chan struct{}, 256) // on an overloaded machine, more calls would fill the memory
	go func() {
		for due := time.Now(); rate > 0 && pause(ctx, time.Until(due)); due = due.Add(time.Duration(random.ExpFloat64() / rate * 1e9)) {
			running <- struct{}{}
			go func() { // a slow response must not slow the back end down
				defer func() { <-running }()
				f()
			}()
		}
	}()
}

// every calls f at a fixed interval until the test ends.
func (w *world) every(interval time.Duration, f func()) {
	go func() {
		for pause(w.ctx, interval) {
			f()
		}
	}()
}

func (w *world) sendToUser(p *phone) {
	m := pushdapi.Send{User: p.user}
	if random.Float64() < w.stored {
		m.Class = "stored"
	}
	w.send(p, m, []*phone{p}, 100)
}

func (w *world) sendToGroup(group string) {
	w.send(nil, pushdapi.Send{Group: group}, w.members[group], 100)
}

func (w *world) sendToOfflineUser() {
	w.send(nil, pushdapi.Send{User: fmt.Sprint("shop:offline", random.Int())}, nil, 100)
}

// burst sends many messages to one user at once.
func (w *world) burst(p *phone, messages, bytes int) {
	var all sync.WaitGroup
	for range messages {
		all.Go(func() { w.send(p, pushdapi.Send{User: p.user}, []*phone{p}, bytes) })
	}
	all.Wait()
}

// send records a message as owed to its receivers, whatever becomes of the request.
func (w *world) send(to *phone, m pushdapi.Send, receivers []*phone, bytes int) {
	if w.silent.Load() {
		return
	}
	m.Data = fmt.Appendf(nil, `{"n":%d,"pad":"%0*d"}`, w.records.owe(receivers), bytes, 0)
	if edit := w.edit.Load(); edit != nil {
		(*edit)(to, &m)
	}
	if m.User+m.Group == "" { // edit has sent it
		return
	}
	_, _ = w.fleet[0].api.Send(w.ctx, m) // the clients' records show a failure
}

// ctl runs pushctl against the whole fleet, and returns its standard output and exit status.
func (w *world) ctl(args ...string) (out []byte, status int) {
	var nodes []string
	for _, n := range w.fleet[1:] {
		nodes = append(nodes, "--node", n.AdminSocket())
	}
	if nodes != nil {
		nodes = append(nodes, "--node", w.fleet[0].AdminSocket(), "--keeper", filepath.Join(w.fleet[0].Dir, "keeper.sock"))
	}
	out, err := w.fleet[0].Command(w.ctx, w.programs, append(nodes, args...)...).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		return append(out, failed.Stderr...), failed.ExitCode()
	}
	if err != nil && w.ctx.Err() == nil {
		w.t.Error(err)
	}
	return out, 0
}

// ask runs pushctl, and decodes the first JSON document of its output.
func (w *world) ask(into any, args ...string) {
	out, _ := w.ctl(append(args, "-o", "json")...)
	if err := json.NewDecoder(bytes.NewReader(out)).Decode(into); err != nil {
		w.t.Logf("pushctl %v: %v\n%s", args, err, out)
	}
}

// askNode is like ask, for one node.
func (w *world) askNode(n *node, into any, args ...string) {
	out, err := n.Command(w.ctx, w.programs, append(args, "-o", "json")...).Output()
	if err = errors.Join(err, json.Unmarshal(out, into)); err != nil {
		w.t.Logf("pushctl %v: %v\n%s", args, err, out)
	}
}

// setOn changes a knob on one node, without the keepers.
func (w *world) setOn(n *node, knob, value string) {
	if _, err := n.api.SetKnob(w.ctx, knob, pushdapi.KnobSet{Value: value}); err != nil && w.ctx.Err() == nil {
		w.t.Error(err)
	}
}

// inParallel runs subtests side by side. They mostly wait, so more run at once than there are processors.
func inParallel(t *testing.T, atOnce int, names []string, run func(t *testing.T, i int)) {
	var all sync.WaitGroup
	slots := make(chan struct{}, atOnce)
	for i, name := range names {
		slots <- struct{}{}
		running, done := context.WithCancel(t.Context())
		all.Go(func() {
			defer func() { <-slots }()
			defer done()
			t.Run(name, func(t *testing.T) { run(t, i) })
		})
		pause(running, 400*time.Millisecond) // starts are expensive, and would disturb the running worlds
	}
	all.Wait()
}
