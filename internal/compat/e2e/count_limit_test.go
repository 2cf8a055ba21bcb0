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
	// use overfills a room through a node. Only a current node must hide the messages that are not deleted yet.
	use := func(n *testprogram.Node, exact bool) {
		n.T.Helper()
		for range 6 {
			sent++
			n.Store(`"group":"room"`, fmt.Sprint("m", sent), "1")
		}
		history := n.Call("GET", "/v1/groups/room/messages", "")
		has := func(i int) bool { return strings.Contains(history, fmt.Sprintf(`"m%d"`, i)) }
		if !has(sent) || !has(sent-1) || !has(sent-2) || exact && has(sent-3) || !strings.Contains(history, `"missed":true`) {
			n.T.Errorf("after m%d, the room has %s", sent, history)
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
		use(n, true)
	})
	phase("upgrade", bin, func(n *testprogram.Node) {
		use(n, true)
		n.Eventually("the node to apply the limit", func() bool {
			config, _ := os.ReadFile(filepath.Join(state, "inbox/alone/jetstream/$G/streams/PUSH/meta.inf"))
			return bytes.Contains(config, []byte("pushfleet.count"))
		})
		use(n, true)
		use(gateway(n.T, old), false)
	})
	phase("rollback", old, func(n *testprogram.Node) {
		use(n, false)
		use(gateway(n.T, bin), true)
	})
	phase("the step that the guide gives for a rollback", old, func(n *testprogram.Node) {
		n.Eventually("the knobs to be accepted", func() bool {
			_, err := n.Ctl(old, "--keeper", keeper, "knob", "set", "inbox.messages_max", "3", "inbox.trim_max", "1000", "--now", "--all", "--why", "rollback")
			return err == nil
		})
		n.Eventually("the server to apply the limit", func() bool {
			return strings.Count(n.Get("/v1/groups/room/messages"), `"id":"m`) == 3
		})
		use(n, true)
	})
	phase("second upgrade", bin, func(n *testprogram.Node) { use(n, true) })
}
