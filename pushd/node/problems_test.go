//go:build integration

package node_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

func fleetMember(t *testing.T, keepers *testkeeper.Cluster, name string, inbox int, edits ...func(*testnode.Config)) *testnode.Node {
	t.Helper()
	return testnode.Start(t, func(c *testnode.Config) {
		c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox, c.Loops = name, keepers.Addresses(), "127.0.0.1:0", inbox, 1
		for _, edit := range edits {
			edit(c)
		}
	})
}

// wantProblem waits until the stats, /readyz and the metrics agree on a problem whose message contains text.
func wantProblem(t *testing.T, n *testnode.Node, code, text string, ready bool) {
	t.Helper()
	n.Eventually(code+": "+text, func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code == code && strings.Contains(p.Message, text) })
	})
	r, err := http.Get("http://" + n.PrivateAddr() + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if body, _ := io.ReadAll(r.Body); ready != (r.StatusCode == http.StatusOK) || !ready && !strings.Contains(string(body), text) {
		t.Errorf("/readyz: %s %s", r.Status, body)
	}
	wantMetrics(t, n, `pushd_problem{reason="`+code+`"} 1`, map[bool]string{true: "pushd_ready 1", false: "pushd_ready 0"}[ready])
}

// wantNoProblem ignores the problems that a busy test machine causes.
func wantNoProblem(nodes ...*testnode.Node) {
	for _, n := range nodes {
		n.Eventually(n.Name()+" has no problem", func(s *pushdapi.Stats) bool {
			return !slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return p.Code != "stalled" && p.Code != "cpu_short" })
		})
	}
}

// waitUntilStored sends stored messages through n until the store confirms one.
func waitUntilStored(t *testing.T, n *testnode.Node) {
	t.Helper()
	waitFor(t, n.Name()+" has opened the store", func() bool {
		got, err := n.API.Send(t.Context(), pushdapi.Send{User: "u", Class: "stored", Data: []byte("1")})
		return err == nil && got.Stored == 1
	})
}

func TestNodeThatCannotJoinIsNotReady(t *testing.T) {
	t.Parallel()
	// A node loses its name to another after three missed heartbeats, so they must be far apart on a busy machine.
	keepers := testkeeper.Start(t, 1, func(_ int, c *testkeeper.Config) { c.Timing.Beat = 3 * time.Second })
	first := fleetMember(t, keepers, "m", 0)
	everywhere := fleetMember(t, keepers, "n", 0, func(c *testnode.Config) { c.Fleet.Listen = ":0" })
	reach(t, first, everywhere)

	namesake := fleetMember(t, keepers, "m", 0)
	wantProblem(t, namesake, pushdapi.ProblemNameTaken, "--node-name", false)
	namesake.Stop()

	unbound := fleetMember(t, keepers, "o", 0, func(c *testnode.Config) { c.Fleet.Listen = "192.0.2.1:0" })
	wantProblem(t, unbound, pushdapi.ProblemCannotJoin, "--fleet", false)
	wantNoProblem(first, everywhere)
}

func TestSecondOrStoppedStoreIsAProblem(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	first := fleetMember(t, keepers, "m", 1)
	gateway := fleetMember(t, keepers, "n", 0)
	waitUntilStored(t, gateway)

	second := fleetMember(t, keepers, "a", 1)
	wantProblem(t, second, pushdapi.ProblemSecondStore, "node m already holds", true)
	second.Stop()
	wantNoProblem(first, gateway)

	waitUntilStored(t, gateway)
	first.Stop()
	wantProblem(t, gateway, pushdapi.ProblemStoreUnavailable, "no connection", true)
}

func TestFourthStoreRunsWithoutReplica(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	wantNoProblem(fleetMember(t, keepers, "b", 3), fleetMember(t, keepers, "c", 3), fleetMember(t, keepers, "d", 3))
	fourth := fleetMember(t, keepers, "a", 3)
	wantNoProblem(fourth)
	if s := fourth.Stats(); len(s.Inbox.Stores) != 3 || s.Engine.StoreMax != 0 {
		t.Errorf("stores %v, engine %+v", s.Inbox.Stores, s.Engine)
	}
}

func TestUnsafeSyncIsAProblem(t *testing.T) {
	t.Parallel()
	n := fleetMember(t, testkeeper.Start(t, 1, nil), "a", 3, func(c *testnode.Config) {
		c.Fleet.Sync = time.Second
	})
	wantProblem(t, n, pushdapi.ProblemSyncUnsafe, "--inbox-sync 1s", true)
}

func TestStoppedNodeCanBeForgotten(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	n := fleetMember(t, keepers, "gone", 0)
	connected(t, n, keepers.Client())
	n.Stop()
	waitFor(t, "the node is forgotten", func() bool { return keepers.Client().ForgetNode(t.Context(), "gone") == nil })
	if err := keepers.Client().ForgetNode(t.Context(), "gone"); err == nil {
		t.Error("the node is still known")
	}
}
