//go:build integration

package node_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// inThreeTries fails if scenario reports a fault three times. A machine that stands still for seconds
// causes a real election or a real link failure.
func inThreeTries(t *testing.T, scenario func(t *testing.T) error) {
	var err error
	for range 3 {
		if t.Run("try", func(t *testing.T) { err = scenario(t) }); err == nil {
			return
		}
		t.Log(err)
	}
	t.Error(err)
}

func patientWithTheStore(c *testnode.Config) { c.Knobs["inbox.timeout"] = "30s" }

func TestNoWriteFailsWhenTheLeaderOfTheStoreStops(t *testing.T) {
	t.Parallel()
	inThreeTries(t, func(t *testing.T) error {
		keepers, nodes := testkeeper.Start(t, 1, nil), map[string]*testnode.Node{}
		for name, copies := range map[string]int{"a": 3, "b": 3, "c": 3, "gateway": 0} {
			nodes[name] = fleetMember(t, keepers, name, copies, patientWithTheStore)
		}
		var leader *testnode.Node
		for _, n := range nodes {
			n.Eventually("all replicas are in sync", func(s *pushdapi.Stats) bool {
				if s.Inbox == nil || !s.Inbox.Ready || s.Inbox.State == nil || s.Inbox.State.InSync() < 3 {
					return false
				}
				leader = nodes[s.Inbox.State.Leader]
				return true
			})
		}
		delete(nodes, leader.Name())
		var stopped atomic.Bool
		var failure atomic.Pointer[error]
		var begun, ended sync.WaitGroup
		for i := range 4 {
			for name, n := range nodes {
				write := func() {
					if got, err := n.API.Send(t.Context(), pushdapi.Send{User: fmt.Sprint(name, i), Class: "stored", Data: []byte("1")}); err != nil || got.Stored != 1 {
						failure.Store(new(fmt.Errorf("a write on %s: %+v, %v", name, got, err)))
					}
				}
				begun.Add(1)
				ended.Go(func() {
					write()
					for begun.Done(); !stopped.Load(); {
						write()
					}
					write()
				})
			}
		}
		begun.Wait()
		leader.Stop()
		stopped.Store(true)
		ended.Wait()
		if err := failure.Load(); err != nil {
			return *err
		}
		return nil
	})
}

func TestMessagesWaitForTheLinksOfANodeThatStarts(t *testing.T) {
	t.Parallel()
	inThreeTries(t, func(t *testing.T) error {
		keepers := testkeeper.Start(t, 1, nil)
		a, b := fleetMember(t, keepers, "a", 0), fleetMember(t, keepers, "b", 0)
		reach(t, a, b)
		a.Stop()
		socket := filepath.Join(a.StateDir(), "admin.sock")
		api, first := pushdapi.New(socket, pushdapi.Options{Timeout: time.Minute}), make(chan *pushdapi.Result, 1)
		defer api.Close()
		go func() { // ends with the first response, or with the test
			for t.Context().Err() == nil {
				if got, err := api.Send(t.Context(), pushdapi.Send{User: "nobody", Data: []byte("1")}); err == nil {
					first <- got
					return
				}
			}
		}()
		fleetMember(t, keepers, "a", 0, func(c *testnode.Config) { c.StateDir, c.AdminSocket = a.StateDir(), socket })
		if got := <-first; got.Absent != 1 {
			return fmt.Errorf("the first message: %+v", got)
		}
		return nil
	})
}

func TestStoreThatOpensIsAProblemOnlyAfterTheTimeout(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	n := fleetMember(t, keepers, "a", 3, patientWithTheStore) // the other replicas never start
	s := n.Stats()
	if s.ProcessSeconds < 20 && slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == pushdapi.ProblemStoreUnavailable }) {
		t.Errorf("after %.1f s: %+v", s.ProcessSeconds, s.Problems)
	}
	set(t, keepers.Client(), fleet("inbox.timeout", "10ms"))
	wantProblem(t, n, pushdapi.ProblemStoreUnavailable, "not open", true)
}
