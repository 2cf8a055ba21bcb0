package catchup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

func newRecord() *revocation.Record {
	r, _ := revocation.Open(revocation.Config{Knobs: revocation.NewKnobs(knob.NewRegistry())})
	return r
}

// node is a Puller in a network of others.
type node struct {
	*Puller
	record    *revocation.Record
	gateway   bool
	questions atomic.Int64
	released  atomic.Int64
	pending   Pending

	mu     sync.Mutex
	others map[string]*node
	drops  func(question string) bool
}

func newNode() *node {
	n := &node{record: newRecord(), others: map[string]*node{}}
	n.Puller = New(Config{Record: n.record, Peers: n.peers, Ask: n.ask, Applied: n.pending.Await, Release: func() { n.released.Add(1) },
		Silence: func() time.Duration { return 3 * time.Second }, IsGateway: func() bool { return n.gateway }})
	return n
}

func (n *node) peers() (names []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for name := range n.others {
		names = append(names, name)
	}
	return names
}

func (n *node) reach(name string, other *node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.others[name] = other
}

func (n *node) ask(_ context.Context, name, question string) []byte {
	n.mu.Lock()
	other, drops := n.others[name], n.drops
	n.mu.Unlock()
	n.questions.Add(1)
	if other == nil || drops != nil && drops(question) {
		return nil
	}
	return other.Answer(question)
}

func (n *node) ban(t *testing.T, user string) {
	if err := n.record.Give(new(revocation.Ban(user)), time.Hour); err != nil {
		t.Fatal(err)
	}
}

func TestNodeIsBehindUntilItHasTheWholeRecord(t *testing.T) {
	full, n, fresh := newNode(), newNode(), newNode()
	for i := range 5000 { // one user's entries need several pages
		if err := errors.Join(full.record.Give(new(revocation.Tokens(fmt.Sprint(i))), 0), full.record.Give(new(revocation.Removal("bot", fmt.Sprintf("%200d", i))), 0)); err != nil {
			t.Fatal(err)
		}
	}
	f := func(when string, want bool) {
		t.Helper()
		if n.CatchUp(t.Context()); n.Behind() != want {
			t.Errorf("%s: behind is %v", when, n.Behind())
		}
	}
	n.SetBehind()
	f("without other nodes", true)
	n.reach("silent", nil)
	f("with a silent node", true)
	fresh.gateway = true
	fresh.SetBehind()
	n.reach("another new gateway", fresh)
	f("with a gateway that has no record yet", true)
	n.reach("full", full)
	n.drops = func(question string) bool { return strings.Contains(question, "part 700 ") }
	f("after an interrupted copy", true)
	n.drops = nil
	f("after the rest of the copy", false)
	if !slices.Equal(n.record.Digests(), full.record.Digests()) {
		t.Error("the records differ")
	}
	n.questions.Store(0)
	if n.pullFrom(t.Context(), []string{"full"}); n.questions.Load() != 1 {
		t.Errorf("equal records need %d questions", n.questions.Load())
	}
}

// inFleet runs a test with a node whose two peers have been responding.
func inFleet(t *testing.T, test func(t *testing.T, n, a *node)) {
	synctest.Test(t, func(t *testing.T) {
		n, a := newNode(), newNode()
		n.Observe([]string{"a", "b"}, nil)
		stop := make(chan struct{})
		defer close(stop)
		go n.Run(stop)
		test(t, n, a)
	})
}

// observe lets time pass with the same view.
func (n *node) observe(d time.Duration, responding, silent []string) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		n.Observe(responding, silent)
	}
	synctest.Wait()
}

func TestMessagesWaitForTheRevocationsThatANodeHasMissed(t *testing.T) {
	f := func(name string, miss, hear func(*node)) {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, n, a *node) {
				miss(n)
				a.ban(t, "ann")
				if n.Holds() {
					t.Fatal("a node that hears nobody holds messages back")
				}
				applied := n.pending.Begin()
				if hear(n); !n.Holds() {
					t.Fatal("a later message does not wait")
				}
				n.reach("a", a)
				if n.observe(time.Second, []string{"a"}, []string{"b"}); !n.Holds() || n.record.BarredFor("ann") == 0 {
					t.Fatal("messages must wait until the ban has closed its connections")
				}
				applied()
				if n.observe(time.Second, []string{"a"}, []string{"b"}); n.Holds() || n.released.Load() != 1 {
					t.Fatal("messages still wait")
				}
				if n.Heard("b"); n.Holds() {
					t.Error("a node that has compared with a majority is still in doubt")
				}
			})
		})
	}
	cut := func(n *node) { n.observe(4*time.Second, nil, []string{"a", "b"}) }
	stall := func(*node) { time.Sleep(4 * time.Second) }
	byLink := func(n *node) { n.Heard("a") }
	byStore := func(n *node) { n.HeardInStore("a", time.Now()) }
	f("a cut, and a link", cut, byLink)
	f("a cut, and the store", cut, byStore)
	f("a stall, and a link", stall, byLink)
	f("a stall, and the store", stall, byStore)
}

func TestOnlyTheMessagesOfMissedNodesWait(t *testing.T) {
	inFleet(t, func(t *testing.T, n, _ *node) {
		n.observe(4*time.Second, []string{"a"}, []string{"b"})
		if n.Heard("b"); n.Holds() {
			t.Error("the majority waits for a node that returns")
		}
		before := time.Now()
		n.observe(4*time.Second, []string{"a"}, []string{"b", "c"})
		n.Heard("a")
		if n.HeardInStore("b", before); n.Holds() {
			t.Error("a message from this half of the fleet, or from before the cut, waits")
		}
		n.Heard("b")
		if n.observe(giveUpAfter+time.Second, []string{"a"}, []string{"b", "c"}); n.Holds() {
			t.Error("messages wait for a node that is gone again")
		}
	})
}

func FuzzAnswer(f *testing.F) {
	f.Add(Question + "part 1023 5")
	f.Add(Question + "digests ff")
	n := newNode()
	f.Fuzz(func(_ *testing.T, question string) { n.Answer(question) })
}
