//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// In release 0.6.0, the NATS server applies inbox.messages_max. Later nodes do that themselves.
func TestCountLimitThroughUpgradeAndRollback(t *testing.T) {
	t.Parallel()
	old, state, keeper := testrelease.Programs(t, testrelease.V060), t.TempDir(), testmachine.Address(t)
	const limit = "inbox.messages_max=3"
	sent := 0
	// use overfills a room through a node.
	use := func(n *testprogram.Node) {
		n.T.Helper()
		for range 6 {
			sent++
			n.Store(`"group":"room"`, fmt.Sprint("m", sent), "1")
		}
		history := n.Call("GET", "/v1/groups/room/messages", "")
		has := func(i int) bool { return strings.Contains(history, fmt.Sprintf(`"m%d"`, i)) }
		if !has(sent) || !has(sent-1) || !has(sent-2) || has(sent-3) || !strings.Contains(history, `"missed":true`) {
			n.T.Errorf("after m%d, the room has %s", sent, history)
		}
		if history := n.Get("/v1/users/quiet/messages"); strings.Contains(history, `"missed":true`) {
			n.T.Errorf("the quiet user has a needless gap: %s", history)
		}
		expectMessages(n, "user=quiet", "waits", "waits")
	}
	phase := func(name, programs string, run func(*testprogram.Node)) {
		if !t.Run(name, func(t *testing.T) {
			run(testprogram.Start(t, programs, state, "--inbox", "1", "--knob", limit, "--keeper-api", keeper))
		}) {
			t.FailNow()
		}
	}
	gateway := func(t *testing.T, programs string) *testprogram.Node {
		n := testprogram.Launch(t, programs, "", "--node-name", fmt.Sprint("gateway-", sent), "--keeper", keeper, "--knob", limit)
		n.WaitReady()
		return n
	}
	phase("old store", old, func(n *testprogram.Node) {
		n.Store(`"user":"quiet"`, "waits", "1")
		use(n)
	})
	awaitLimit := func(n *testprogram.Node, byNodes bool) {
		n.T.Helper()
		n.Eventually(fmt.Sprint("the nodes to apply the limit: ", byNodes), func() bool {
			config, err := os.ReadFile(filepath.Join(state, "inbox/alone/jetstream/$G/streams/PUSH/meta.inf"))
			return err == nil && bytes.Contains(config, []byte("pushfleet.count")) == byNodes
		})
	}
	phase("upgrade", bin, func(n *testprogram.Node) {
		use(n)
		awaitLimit(n, true)
		use(n)
	})
	phase("restart", bin, use)
	phase("rollback", old, func(n *testprogram.Node) {
		use(n)
		use(gateway(n.T, bin))
	})
	phase("second upgrade, and an older gateway", bin, func(n *testprogram.Node) {
		awaitLimit(n, true)
		use(n)
		older := gateway(n.T, old)
		awaitLimit(n, false)
		use(n)
		older.Eventually("the gateway to poll the limit", func() bool { return strings.Contains(older.Get("/v1/stats"), `"retention":{"messages_max":3,`) })
		use(older)
	})
}
