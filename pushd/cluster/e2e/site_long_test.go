//go:build e2e && long

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	library "github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

// site is three nodes of one build at default settings, as an application uses them: with a balancer, clients of the
// Go library, and a back end with the build's JavaScript publisher.
type site struct {
	*fleet
	began    time.Time
	backEnd  io.Writer // takes a message in each line
	breaches []string

	mu        sync.Mutex
	routes    []int // the nodes to which the balancer sends new connections
	customers []*customer
	members   int // the customers that the traffic is for; they are the first
	messages  []testdelivery.Message
	results   map[int]pushdapi.Result
}

// customer is a client. The site's lock guards its fields.
type customer struct {
	*library.Client
	site    *site
	record  testdelivery.Client
	socket  net.Conn
	node    int
	open    bool
	offline bool
}

// Each ten members share a group of their tokens, and a room that they join.
func teamOf(member int) testdelivery.Name { return testdelivery.Group(uint64(2 * (member / 10))) }
func roomOf(member int) testdelivery.Name { return testdelivery.Group(uint64(2*(member/10) + 1)) }

func newSite(t *testing.T, commit string) *site {
	program := testlan.Program("pushd")
	if commit != "" {
		program = filepath.Join(testrelease.Programs(t, commit), "pushd")
	}
	s := &site{began: time.Now(), results: map[int]pushdapi.Result{}}
	s.fleet = startFleetWith(t, nodes.DefaultTiming(), 3, func(n *node) {
		n.program = program
		at := slices.Index(n.args, "--advertise")
		n.args = slices.Delete(n.args, at, at+2) // the balancer chooses the node
	})
	s.balanced()
	s.startBackEnd(commit)
	return s
}

func (s *site) now() time.Duration { return time.Since(s.began) }

// pass lets a part of a scenario last for some time.
func (s *site) pass(d time.Duration) { <-time.After(d) }

func (s *site) breach(format string, a ...any) {
	s.breaches = append(s.breaches, fmt.Sprintf(format, a...))
}

func (s *site) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *site) route(nodes ...int) { s.locked(func() { s.routes = nodes }) }

const backEndScript = `
import { createInterface } from "node:readline";
const { publisher } = await import(process.argv[1]);
const push = publisher(process.argv.slice(2));
for await (const line of createInterface({ input: process.stdin })) {
  const message = JSON.parse(line), report = result => console.log(JSON.stringify({ n: message.data.n, result }));
  push.send(message).then(report, () => report(null));
}`

func (s *site) startBackEnd(commit string) {
	args := []string{"--input-type=module", "-e", backEndScript, testrelease.Publisher(s.t, commit)}
	for _, n := range s.nodes {
		args = append(args, "http://"+forward(s.t, "unix", n.socket))
	}
	cmd := exec.CommandContext(s.t.Context(), "node", args...)
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		s.t.Skipf("the JavaScript publisher needs Node.js: %v", err)
	}
	s.t.Cleanup(func() { _ = cmd.Wait() })
	s.backEnd = in
	go func() { // ends with the process
		for lines := bufio.NewScanner(out); lines.Scan(); {
			s.noteResult(lines.Bytes())
		}
	}()
}

func (s *site) noteResult(line []byte) {
	var report struct {
		N      int
		Result *pushdapi.Result
	}
	if err := json.Unmarshal(line, &report); err != nil {
		s.t.Errorf("the back end has printed %s", line)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &s.messages[report.N]
	m.Answered = s.now()
	if r := report.Result; r != nil {
		s.results[report.N] = *r
		if r.Pending+r.Dropped["unreachable"]+r.Dropped["link_full"] == 0 {
			m.Outcome = testdelivery.Success
		}
	}
}

func (s *site) publish(to testdelivery.Name, text string) (n int) {
	s.locked(func() {
		n = len(s.messages)
		s.messages = append(s.messages, testdelivery.Message{Request: testdelivery.Request{Sent: s.now()}, To: []testdelivery.Name{to}})
	})
	field := map[byte]string{'u': "user", 'g': "group"}[to.String()[0]]
	fmt.Fprintf(s.backEnd, `{%q:%q,"data":{"n":%d,"text":%q}}`+"\n", field, to, n, text)
	return n
}

// targets returns the name of each member, team and room.
func (s *site) targets() (all []testdelivery.Name) {
	for i := range s.members {
		all = append(all, testdelivery.User(uint64(i)))
		if i%10 == 0 {
			all = append(all, teamOf(i), roomOf(i))
		}
	}
	return all
}

// startTraffic publishes to the targets in turn, 20 times a second. stop waits for the results.
func (s *site) startTraffic() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	targets := s.targets()
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			s.publish(targets[i*7%len(targets)], "")
			s.pass(50 * time.Millisecond)
		}
	})
	return func() {
		cancel()
		running.Wait()
		s.awaitResults()
	}
}

func (s *site) awaitResults() {
	testlan.Eventually(s.t, "all messages have a result", func() (done bool) {
		s.locked(func() {
			done = !slices.ContainsFunc(s.messages, func(m testdelivery.Message) bool { return m.Answered == 0 })
		})
		return done
	})
}

// addCustomers connects n members, a multiple of ten.
func (s *site) addCustomers(n int) (added []*customer) {
	for range n {
		i := s.members
		s.members++
		v := s.newCustomer(userName(i), teamOf(i).String())
		v.record.Names = []testdelivery.Name{testdelivery.User(uint64(i)), teamOf(i), roomOf(i)}
		s.run(v)
		if err := v.Bind(s.t.Context(), roomOf(i).String()); err != nil {
			s.t.Fatal(err)
		}
		added = append(added, v)
	}
	s.awaitCustomers()
	return added
}

func (s *site) newCustomer(user, group string) *customer {
	v := &customer{site: s}
	v.Client = library.New("http://balancer/connect", library.Options{
		Transport: &http.Transport{DialContext: v.dial, DisableKeepAlives: true},
		Token: func(context.Context) (string, error) {
			return s.sign(claims{"sub": user, "groups": []string{group}, "binds": []string{"g*"}}), nil
		},
		OnOpen: func() { s.locked(v.noteOpen) },
		OnLost: func(error, time.Duration) { s.locked(v.noteLost) },
		OnGap: func(context.Context, library.Gap) error {
			v.note(testdelivery.Frame{Gap: true})
			return nil
		},
		OnMessage: func(_ context.Context, m library.Message) error {
			var data struct{ N int }
			if m.Data[0] == '{' && json.Unmarshal(m.Data, &data) == nil {
				v.note(testdelivery.Frame{Message: data.N})
			}
			return nil
		}})
	return v
}

func (s *site) run(v *customer) {
	s.locked(func() { s.customers = append(s.customers, v) })
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)
	running.Go(func() {
		if err := v.Run(s.t.Context()); s.t.Context().Err() == nil {
			s.t.Errorf("a client has ended for good: %v", err)
		}
	})
}

// dial is the balancer. It tries another node if one refuses the connection. An offline client waits here, so that the
// length of its absence does not depend on its backoff.
func (v *customer) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	s := v.site
	for ; ctx.Err() == nil; s.pass(20 * time.Millisecond) {
		s.mu.Lock()
		node, offline := s.routes[rand.IntN(len(s.routes))], v.offline
		s.mu.Unlock()
		if offline {
			continue
		}
		if socket, err := new(net.Dialer).DialContext(ctx, "tcp", s.nodes[node].addr); err == nil {
			s.locked(func() { v.socket, v.node = socket, node })
			return socket, nil
		}
	}
	return nil, syscall.ENETUNREACH
}

func (v *customer) noteOpen() {
	v.open = true
	v.record.Connections = append(v.record.Connections,
		testdelivery.Connection{Node: v.node, From: v.site.now(), To: testdelivery.Never, Resumed: len(v.record.Connections) > 0})
}

func (v *customer) last() *testdelivery.Connection {
	return &v.record.Connections[len(v.record.Connections)-1]
}

func (v *customer) noteLost() {
	if v.open {
		v.open = false
		v.last().To = v.site.now()
	}
}

func (v *customer) note(f testdelivery.Frame) {
	v.site.locked(func() {
		f.At = v.site.now()
		v.last().Frames = append(v.last().Frames, f)
	})
}

// setOffline takes the network from some clients, or gives it back.
func setOffline(customers []*customer, offline bool) {
	for _, v := range customers {
		v.site.locked(func() {
			v.offline = offline
			if offline {
				v.socket.Close()
				v.noteLost()
			}
		})
	}
}

func (s *site) count(matches func(*customer) bool) (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.customers {
		if matches(v) {
			n++
		}
	}
	return n
}

func (s *site) awaitCustomers() {
	testlan.Eventually(s.t, "all clients are connected", func() bool { return s.count(func(v *customer) bool { return !v.open }) == 0 })
}

func (s *site) customersOn(node int) int {
	return s.count(func(v *customer) bool { return v.open && v.node == node })
}

func (s *site) reconnects() int {
	return s.count(func(v *customer) bool { return len(v.record.Connections) > 1 })
}

// undercounted returns the number of final results for a group that count some of its ten members, but not all.
func (s *site) undercounted() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for number, r := range s.results {
		if s.messages[number].To[0].String()[0] == 'g' && r.Pending == 0 && r.Delivered > 0 && r.Delivered < 10 {
			n++
		}
	}
	return n
}

func (s *site) history() *testdelivery.History {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &testdelivery.History{Nodes: len(s.nodes), Messages: slices.Clone(s.messages)}
	for _, v := range s.customers[:s.members] {
		h.Clients = append(h.Clients, testdelivery.Client{Names: v.record.Names, Connections: slices.Clone(v.record.Connections)})
	}
	return h
}

// finish publishes a last message to each target, which arrives after all replays and gaps, and returns the harm.
func (s *site) finish() testdelivery.Harm {
	s.awaitCustomers()
	last := map[testdelivery.Name]int{}
	for _, to := range s.targets() {
		last[to] = s.publish(to, "")
	}
	s.awaitResults()
	lacksOne := func(v *customer) bool {
		return slices.ContainsFunc(v.record.Names, func(name testdelivery.Name) bool {
			return !slices.ContainsFunc(v.last().Frames, func(f testdelivery.Frame) bool { return !f.Gap && f.Message == last[name] })
		})
	}
	testlan.Eventually(s.t, "all clients have the last messages", func() bool { return s.count(lacksOne) == 0 })
	return s.history().Harm()
}
