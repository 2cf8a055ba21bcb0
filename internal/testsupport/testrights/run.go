package testrights

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// Node is a node of the fleet.
type Node struct {
	Name    string
	Address string // for clients
	API     *pushdapi.Client
}

// ReachesFleet reports whether a node reaches a number of other nodes, and the store.
func ReachesFleet(ctx context.Context, api *pushdapi.Client, others int) bool {
	s, err := api.Stats(ctx)
	if err != nil || len(s.Links) < others || slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Silent }) {
		return false
	}
	r, err := api.Send(ctx, pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")})
	return err == nil && r.Stored == 1
}

// Fault disturbs a fleet. Begin calls away before it takes a node out of reach. It returns a function that ends the
// fault, and waits until all nodes serve again.
type Fault struct {
	Name  string
	Begin func(away func(Node)) (end func())

	setPolicies func(toml string)
}

// Config describes a fleet that has a store, takes tokens with Key, and has MessagesMax as its inbox.messages_max.
type Config struct {
	Nodes   func() []Node
	Key     []byte
	Issuers []Issuer // besides those of this package
	// NewClient may be nil, for a client of this package. Any other client may renew its tokens when it likes, so only
	// what it receives is judged, and not its single logins.
	NewClient func(App) Client
	// Patience is how long a message may take, and how long a call may keep failing.
	Patience time.Duration
	// LastRelease is for a fleet that lacks the erasure of a prefix, pages, edits, deleted frames and policies.
	LastRelease bool
}

// Restore is the fault that restores a backup from some calls earlier.
var Restore = Fault{Name: "a restore"}

// PolicyChange opens the history of each story's first group and stores its last value, and then takes both back. set
// must set the configuration item groups.
func PolicyChange(set func(toml string)) Fault {
	return Fault{Name: "a change of policy", setPolicies: set}
}

const (
	attemptMax = 30 * time.Second // an erasure waits 10 s for a silent node
	together   = 32               // stories that make calls at the same time, while there is no fault
	reportsMax = 10
)

type run struct {
	Config
	ctx      context.Context
	issuers  []Issuer
	stories  []*story
	witness  witness
	received atomic.Int64
	earlier  atomic.Int64 // of those, the messages from before the device's right

	mu    sync.Mutex
	fault bool
	away  []Node
}

// Run plays the stories of some seeds at once, through one fault after another. Each seed may be used only once with a
// fleet. It fixes a story's calls, but not their timing.
func Run(t testing.TB, c Config, firstSeed uint64, seeds int, faults ...Fault) {
	r := &run{Config: c, ctx: t.Context(), issuers: append(issuers(c.Key), c.Issuers...)}
	r.witness.run = r
	for seed := range uint64(seeds) {
		r.stories = append(r.stories, newStory(r, firstSeed+seed))
	}
	defer r.report(t)
	r.each(together, (*story).begin)
	calls := 24 / (1 + len(faults))
	r.act(together, calls)
	for _, f := range faults {
		began := time.Now()
		switch {
		case f.Begin != nil:
			r.disturb(f)
		case f.setPolicies == nil:
			r.restore(t)
		case !r.LastRelease:
			r.changePolicy(t, f.setPolicies)
		}
		r.act(together, calls)
		t.Logf("%s and the next calls took %s", f.Name, time.Since(began).Round(time.Second/10))
	}
	r.each(together, (*story).end)
}

func (r *run) changePolicy(t testing.TB, setPolicies func(toml string)) {
	set := func(toml string, history bool) {
		setPolicies(toml)
		for _, n := range r.Nodes() {
			testwait.For(r.Patience).Until(t, n.Name+" applies the policy", func() bool {
				policy, err := n.API.GroupPolicy(r.ctx, r.stories[0].groups[0])
				return err == nil && policy.History == history
			})
		}
	}
	readHistories := func() {
		r.each(together, func(s *story) {
			s.forEach(func(p *phone) {
				s.join(p)
				p.readHistory(s.groups[0])
			})
		})
	}
	r.each(together, func(s *story) { s.step(func() { s.historyGroup = s.groups[0] }, "the history opens") })
	set("['*:hall']\nhistory = true\nretain = 'stored'", true)
	readHistories()
	r.act(together, 8)
	set("['*:hall']", false)
	r.each(together, func(s *story) { s.step(s.closeHistory, "the history is closed") })
	readHistories()
}

func (r *run) each(limit int, f func(*story)) {
	turns := make(chan struct{}, limit)
	var all sync.WaitGroup
	for _, s := range r.stories {
		turns <- struct{}{}
		all.Go(func() {
			defer func() { <-turns }()
			if !s.failed() {
				f(s)
			}
		})
	}
	all.Wait()
}

func (r *run) act(limit, calls int) {
	r.each(limit, func(s *story) {
		for i := 0; i < calls && !s.failed(); i++ {
			s.act()
		}
	})
}

// disturb lets many stories act at once, because a call waits for the nodes that are away.
func (r *run) disturb(f Fault) {
	r.each(len(r.stories), func(s *story) {
		s.land()
		s.step(s.forgiveDeletions, "%s begins", f.Name)
	})
	r.setFault(true)
	end := f.Begin(func(n Node) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.away = append(r.away, n)
	})
	r.act(min(len(r.stories), 8*together), 4)
	end()
	r.setFault(false)
	r.each(len(r.stories), func(s *story) { s.log("* %s has ended", f.Name) })
}

func (r *run) setFault(fault bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault, r.away = fault, nil
}

func (r *run) hasFault() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fault
}

// isAway takes the name or the address of a node.
func (r *run) isAway(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.away, func(n Node) bool { return n.Name == node || n.Address == node })
}

func (r *run) restore(t testing.TB) {
	var backup []byte
	err := r.retry(func(ctx context.Context, n Node) error {
		body, err := n.API.BackupStore(ctx, "")
		if err == nil {
			defer body.Close()
			backup, err = io.ReadAll(body)
		}
		return err
	})
	r.act(together, 4)
	r.each(len(r.stories), (*story).land)
	if err == nil {
		err = r.retry(func(_ context.Context, n Node) error {
			_, err := n.API.RestoreStore(r.ctx, "", bytes.NewReader(backup), func(pushdapi.RestoreStep) {})
			return err
		})
	}
	if err != nil {
		t.Fatal("backup and restore: ", err)
	}
	r.each(together, (*story).restored)
}

// retry repeats a call on random nodes that are not away.
func (r *run) retry(call func(context.Context, Node) error) error {
	for began := time.Now(); ; time.Sleep(min(time.Second/2, 10*time.Millisecond+time.Since(began)/4)) {
		nodes := slices.DeleteFunc(slices.Clone(r.Nodes()), func(n Node) bool { return r.isAway(n.Name) })
		ctx, cancel := context.WithTimeout(r.ctx, attemptMax)
		err := call(ctx, nodes[rand.IntN(len(nodes))])
		cancel()
		if err == nil || time.Since(began) > r.Patience {
			return err
		}
	}
}

func (r *run) judgesLogins() bool { return r.NewClient == nil }

func (r *run) newClient(app App, random *rand.Rand) Client {
	onePosition := random.IntN(3) == 0
	if r.NewClient != nil {
		return r.NewClient(app)
	}
	return newSocket(app, onePosition)
}

// report names all failures, and tells the shortest stories that have led to one.
func (r *run) report(t testing.TB) {
	r.witness.leave()
	var failed []*story
	for _, s := range r.stories {
		s.forEach(func(p *phone) { p.client.Leave() })
		if s.failed() {
			failed = append(failed, s)
			t.Errorf("seed %d: %s", s.seed, s.failure)
		}
	}
	slices.SortFunc(failed, func(a, b *story) int { return len(a.lines) - len(b.lines) })
	for _, s := range failed[:min(len(failed), reportsMax)] {
		t.Logf("the story of seed %d:\n%s", s.seed, strings.Join(s.lines, "\n"))
	}
	if r.received.Load() == 0 {
		t.Error("no device has received a message")
	}
	t.Logf("%d seeds from %d: devices received %d messages, %d of them from before their right, and %d seeds failed",
		len(r.stories), r.stories[0].seed, r.received.Load(), r.earlier.Load(), len(failed))
}

// witness has a connection to each node. It shows when a node has passed on all that was stored before.
type witness struct {
	run *run

	mu      sync.Mutex // held for a round
	began   time.Time  // of the last round that has succeeded
	clients map[string]Client
	arrived map[string]*lastMessage
}

// lastMessage is the App of a witness.
type lastMessage struct {
	issuer Issuer
	id     atomic.Value
}

func (l *lastMessage) Token(string) string {
	token, _ := l.issuer.Sign(Grant{User: "witness", Groups: []string{"witness"}})
	return token
}
func (l *lastMessage) Message(name string)  { l.id.Store(name) }
func (*lastMessage) Deleted(string, string) {}
func (*lastMessage) Gap(string, string)     {}
func (*lastMessage) Log(string, ...any)     {}

// await shares a round with the other stories that wait.
func (w *witness) await() error {
	asked := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.began.After(asked) {
		return nil
	}
	return w.run.retry(w.round)
}

func (w *witness) round(ctx context.Context, entry Node) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if w.clients == nil {
		w.clients, w.arrived = map[string]Client{}, map[string]*lastMessage{}
	}
	nodes := w.run.Nodes()
	for _, n := range nodes {
		if c := w.clients[n.Name]; c != nil && c.Connected() {
			continue
		}
		w.arrived[n.Name] = &lastMessage{issuer: w.run.issuers[0]}
		w.clients[n.Name] = newSocket(w.arrived[n.Name], true)
		if err := w.clients[n.Name].Connect(ctx, n.Address); err != nil {
			w.clients[n.Name].Leave()
			return err
		}
	}
	began := time.Now()
	id := fmt.Sprint(began.UnixNano())
	if _, err := entry.API.Send(ctx, pushdapi.Send{Group: "witness", Class: "stored", Data: strconv.AppendQuote(nil, id)}); err != nil {
		return err
	}
	for _, n := range nodes {
		for w.arrived[n.Name].id.Load() != id {
			if time.Sleep(time.Millisecond); ctx.Err() != nil {
				w.clients[n.Name].Leave()
				return fmt.Errorf("%s has not delivered the message", n.Name)
			}
		}
	}
	w.began = began
	return nil
}

func (w *witness) leave() {
	for _, c := range w.clients {
		c.Leave()
	}
}
