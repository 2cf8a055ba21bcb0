package membership

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

func TestNewNodeAssumesOtherNodesAndAStore(t *testing.T) {
	tellStory(t, []int{0}, func(s story, h []*host) {
		s.crashes = false
		m := h[0].member
		h[0].cutOff = true
		s.refuses(h[0])
		s.advises(h[0], "never had a session")
		expected, wait := m.Expected()
		s.want(m.Apart(h[0].told) && wait && slices.Equal(expected, []string{UnknownNodes}), "requests wait for unknown nodes")

		h[0].cutOff = false
		s.stepUntilQuiet()
		s.want(m.Alone() && !m.Apart(h[0].told) && !m.ExpectsStore() && m.Problem() == nil, "the node knows that it is alone")
		s.stores(s.add(1, false))
		expected, _ = m.Expected()
		s.want(slices.Equal(expected, []string{"n2"}) && slices.Equal(m.Known(), expected), "requests go to the second node")
	})
}

func TestNodeExpectsAStoreThatIsDown(t *testing.T) {
	tellStory(t, []int{1}, func(s story, h []*host) {
		s.stores(h[0])
		s.stop(h[0])
		s.elect()
		late := s.add(0, false)
		s.refuses(late)
		absent, running := late.member.AbsentStores("")
		s.want(slices.Equal(absent, []string{"n1"}) && !running, "the node names the stopped store node")
		s.start(h[0])
		s.stores(late)
		absent, _ = late.member.AbsentStores("")
		s.want(absent == nil, "no store node is absent")
	})
}

func TestStoreOfANodeWithoutInboxIsUnused(t *testing.T) {
	tellStory(t, []int{1}, func(s story, h []*host) {
		dir := filepath.Join(s.dir, "inbox")
		s.want(os.Mkdir(dir, 0o700) == nil, "the directory exists")
		s.stores(h[0])
		s.want(h[0].member.UnusedStore() == "", "the store is in use")
		h[0].inbox = 0
		s.start(h[0])
		s.refuses(h[0])
		s.want(h[0].member.UnusedStore() == dir, "the node reports the store")
	})
}

func TestLastReplicaIsNamed(t *testing.T) {
	tellStory(t, []int{3, 3, 3}, func(s story, h []*host) {
		s.stores(h[0])
		last, _ := h[1].member.LastReplica("")
		s.want(last == "", "there are three replicas")
		s.loseTwo(h[0])
		s.refuses(h[0])
		for _, each := range h {
			last, _ = each.member.LastReplica("")
			s.want(last == "n1", each.name+" names the last replica")
		}
	})
}

func TestRejectedNodeClosesItsStore(t *testing.T) {
	tellStory(t, []int{1}, func(s story, h []*host) {
		s.stores(h[0])
		s.crashes = false
		h[0].nameTaken = "its name is in use"
		s.refuses(h[0])
		s.advises(h[0], "its name is in use")
		h[0].nameTaken = ""
		h[0].portRaces = 3
		h[0].act()
		s.want(h[0].open == 1 && h[0].member.Problem() == nil, "the store reopens at once, although its port was taken three times")
	})
}

// The simulator calls Member.check itself. This test runs the loop around it.
func TestStandaloneNodeRetriesUntilItsStoreOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &config.Config{Settings: nodeconfig.Settings{NodeName: "a", StateDir: t.TempDir()}}
		node.Fleet.Listen = nodeconfig.FleetOff
		node.Fleet.Inbox = 1
		m, err := New(Config{Node: node, Log: slog.New(slog.DiscardHandler), Leaving: func() (_, _ bool) { return false, false }})
		if err != nil {
			t.Fatal(err)
		}
		p := &process{w: &world{actions: map[string]int{}}, h: &host{portRaces: portRaces}}
		m.supervisor.system.open = p.openEngine
		var inUse atomic.Bool
		m.Go(func(ctx context.Context, _ *engine.Replica) {
			inUse.Store(true)
			<-ctx.Done()
			inUse.Store(false)
		})
		m.Start()
		pass(engineRetry - time.Second)
		if m.Problem() == nil || inUse.Load() {
			t.Errorf("before the retry: problem %v, in use %t", m.Problem(), inUse.Load())
		}
		pass(3 * time.Second)
		if m.Problem() != nil || !inUse.Load() {
			t.Errorf("after the retry: problem %v, in use %t", m.Problem(), inUse.Load())
		}
		m.Close()
		if p.open > 0 || inUse.Load() {
			t.Error("the store is still open after Close")
		}
	})
}
