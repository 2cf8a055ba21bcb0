package pusher

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/api"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
)

// countingNode is one of two nodes with subscribers of the channel news.
type countingNode struct {
	api.Others
	counts *Counts
	peer   *countingNode
	size   int64
	silent bool
}

func (n *countingNode) Ask(_ context.Context, question string) (map[string][]byte, []string) {
	answer, _ := n.peer.counts.Answer(question)
	if n.peer.silent || answer == nil {
		return nil, []string{n.peer.counts.Node}
	}
	return map[string][]byte{n.peer.counts.Node: answer}, nil
}

func (n *countingNode) start(name string, log *[]string) {
	apps := new(pusher.Apps)
	apps.Set([]*pusher.App{{Name: "shop", SubscriptionCount: true}})
	n.counts = NewCounts(CountsConfig{Node: name, Apps: apps, Others: n,
		Sizes: func(f func(string, int64)) {
			f("shop:presence-a", 1)
			if n.size > 0 {
				f("shop:news", n.size)
			}
		},
		Notify: func(_ string, count int64) { *log = append(*log, fmt.Sprint(name, " ", count)) },
		Hook:   func(_ *pusher.App, e pusher.HookEvent) { *log = append(*log, fmt.Sprint("hook ", e.Count)) },
	})
}

func TestCountsConverge(t *testing.T) {
	var log []string
	a := &countingNode{size: 1}
	b := &countingNode{size: 2, peer: a}
	a.peer = b
	a.start("a", &log)
	b.start("b", &log)
	f := func(rounds int, want ...string) {
		t.Helper()
		log = nil
		for range rounds {
			a.counts.round()
			b.counts.round()
		}
		slices.Sort(log)
		if !slices.Equal(log, want) {
			t.Fatalf("got %q, want %q", log, want)
		}
	}
	f(3, "a 3", "b 3", "hook 3")
	b.counts.Joined("shop:news") // a reload
	f(2, "b 3")
	b.silent = true
	f(silentRounds)
	f(1, "a 1", "hook 1")
	b.silent = false
	f(1, "a 3", "hook 3")
	b.start("b", &log) // an upgrade
	f(3, "b 3")
	b.size = 0
	f(2*emptyRounds, "a 1", "hook 1")
	a.size = largeChannel + 1
	f(largeRounds - 1)
	f(1, "a 101", "hook 101")
	if len(b.counts.local) > 0 {
		t.Errorf("an empty channel is still remembered: %v", b.counts.local)
	}
}
