package fleet

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/knob"
	"github.com/pushfleet/pushfleet/internal/push"
	"github.com/pushfleet/pushfleet/pushd/broker/publish"
	"github.com/pushfleet/pushfleet/pushd/broker/receipt"
	"github.com/pushfleet/pushfleet/pushd/gateway/router"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
)

// fakeNode has users and groups, and notes what it is given and told.
type fakeNode struct {
	*Fleet
	name string
	stop chan struct{}
	on   sync.WaitGroup

	mu      sync.Mutex
	here    map[string]router.Outcome
	got     []string
	told    []string // "receipt what n"
	silent  bool     // what is sent to it is lost
	holding chan struct{}
}

// bodyOf is a message as publish makes it, but for its data.
func bodyOf(who string, id uint32) []byte {
	name, group := strings.CutPrefix(who, "#")
	e := handover.Enc{}
	if group {
		e.Text(17, name)
	} else {
		e.Text(16, name)
	}
	e.Text(22, fmt.Sprintf("<%s> %d", who, id))
	return e
}

func nameOf(a publish.Address) string {
	if a.Group {
		return "#" + string(a.Name)
	}
	return string(a.Name)
}

func (n *fakeNode) Knows(a publish.Address) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.here[nameOf(a)] != router.Absent
}

func (n *fakeNode) Relay() Relay { return fakeRelay{n} }

type fakeRelay struct{ *fakeNode }

func (fakeRelay) Begin() bool { return true }
func (fakeRelay) End()        {}

func (n fakeRelay) Deliver(bodies [][]byte, then func(*receipt.Counts)) (found []router.Outcome) {
	n.mu.Lock()
	holding := n.holding
	n.mu.Unlock()
	if holding != nil {
		<-holding
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	c := &receipt.Counts{}
	for _, b := range bodies {
		text := string(b[bytes.LastIndexByte(b, '<'):])
		who := nameOf(publish.AddressOf(b))
		o := n.here[who]
		if who == "#" {
			o = router.Routed
		}
		found = append(found, o)
		if o == router.Routed {
			c.Delivered++
			n.got = append(n.got, text)
		}
	}
	go then(c)
	return found
}

func (n *fakeNode) Count(id uint32, what push.DropReason, k uint32) {
	n.tell("%d %v x%d", id, what, k)
}

func (n *fakeNode) End(id uint32, what push.DropReason) {
	word := what.String()
	switch what {
	case receipt.Absent:
		word = "absent"
	case receipt.Kept:
		word = "kept"
	case push.DropNone:
		word = "done"
	}
	n.tell("%d %s", id, word)
}

func (n *fakeNode) tell(format string, args ...any) {
	n.mu.Lock()
	n.told = append(n.told, fmt.Sprintf(format, args...))
	n.mu.Unlock()
}

// come logs somebody in.
func (n *fakeNode) come(who string) {
	n.mu.Lock()
	n.here[who] = router.Routed
	n.mu.Unlock()
	name, group := strings.CutPrefix(who, "#")
	n.Came(publish.Address{Group: group, Name: []byte(name)})
}

func (n *fakeNode) set(who string, o router.Outcome) {
	n.mu.Lock()
	n.here[who] = o
	n.mu.Unlock()
}

func (n *fakeNode) mute(yes bool) {
	n.mu.Lock()
	n.silent = yes
	n.mu.Unlock()
}

func message(who string, id uint32, here router.Outcome) []publish.Passed {
	name, group := strings.CutPrefix(who, "#")
	return []publish.Passed{{To: publish.Address{Group: group, Name: []byte(name)}, Receipt: id, Here: here, Body: bodyOf(who, id)}}
}

func (n *fakeNode) post(t *testing.T, who string, id uint32) {
	if n.Pass(message(who, id, router.Absent)) != 1 {
		t.Error("no room")
	}
}

// send passes a message on, and returns what was told of it when a second has gone.
func (n *fakeNode) send(who string, id uint32) string {
	n.mu.Lock()
	here := n.here[who]
	n.told = nil
	n.mu.Unlock()
	m := message(who, id, here)
	if n.Pass(m) == 0 {
		return "full"
	}
	if !m[0].Away {
		return "here"
	}
	time.Sleep(time.Second)
	return n.tells()
}

func (n *fakeNode) tells() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(n.told, ", ")
}

func (n *fakeNode) gets() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	defer func() { n.got = nil }()
	return n.got
}

func fleetOf(names ...string) (nodes []*fakeNode) {
	for _, name := range names {
		n := &fakeNode{name: name, here: map[string]router.Outcome{}, stop: make(chan struct{})}
		n.Fleet = New(n, NewKnobs(knob.NewRegistry()))
		n.on.Go(func() { n.Run(n.stop) })
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		n.meet(nodes)
	}
	time.Sleep(time.Second)
	return nodes
}

// meet makes all of nodes but itself a node's peers.
func (n *fakeNode) meet(nodes []*fakeNode) {
	peers := []Peer{}
	for _, to := range nodes {
		if to == n {
			continue
		}
		peers = append(peers, Peer{Name: to.name, Dial: func() (func([]byte) error, func(), error) {
			return func(b []byte) error {
				to.mu.Lock()
				silent := to.silent
				to.mu.Unlock()
				n.mu.Lock()
				silent = silent || n.silent
				n.mu.Unlock()
				if !silent {
					to.Receive(n.name, slices.Clone(b))
				}
				return nil
			}, func() {}, nil
		}})
	}
	_ = n.SetPeers(context.Background(), peers)
}

func end(nodes ...*fakeNode) {
	for _, n := range nodes {
		n.meet(nil)
		close(n.stop)
	}
	for _, n := range nodes {
		n.on.Wait()
	}
}
