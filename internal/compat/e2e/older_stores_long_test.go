//go:build e2e && long

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestStoresWrittenByOlderReleases(t *testing.T) {
	for _, release := range testrelease.Older() {
		t.Run(release, func(t *testing.T) { testStoreWrittenBy(t, testrelease.Programs(t, release)) })
	}
}

// In release 0.6.0, the NATS server applies inbox.messages_max. Later nodes do that themselves.
func TestNodesTakeOverTheCountLimit(t *testing.T) {
	t.Parallel()
	old, state := testrelease.Programs(t, testrelease.V060), t.TempDir()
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
			run(testprogram.Start(t, programs, state, "--inbox", "1", "--knob", limit))
		}) {
			t.FailNow()
		}
	}
	phase("old store", old, func(n *testprogram.Node) {
		n.Store(`"user":"quiet"`, "waits", "1")
		use(n)
	})
	phase("upgrade", bin, func(n *testprogram.Node) {
		use(n)
		n.Eventually("the nodes to apply the limit", func() bool {
			config, err := os.ReadFile(filepath.Join(state, "inbox/alone/jetstream/$G/streams/PUSH/meta.inf"))
			return err == nil && bytes.Contains(config, []byte("pushfleet.count"))
		})
		use(n)
	})
	phase("restart", bin, use)
}
