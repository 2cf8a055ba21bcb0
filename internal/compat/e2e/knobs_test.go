//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// The keeper and the node's saved values have knobs that are gone, and an export also has a former name.
func TestValuesOfFormerKnobs(t *testing.T) {
	t.Parallel()
	old, state := testrelease.Programs(t, testrelease.Latest), t.TempDir()
	export := filepath.Join(t.TempDir(), "knobs.toml")
	err := os.WriteFile(export, []byte("[fleet]\nfleet.names_max = 2048\nqueue.stored.policy = 'coalesce'\npublish.queue_wait = '3s'\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	start := func(t *testing.T, programs string) *testprogram.Node {
		n := testprogram.Start(t, programs, state)
		n.Eventually("the node follows its keeper", func() bool { return strings.Contains(n.Get("/v1/stats"), `"connected":true`) })
		return n
	}
	if !t.Run("write", func(t *testing.T) {
		if _, err := start(t, old).Ctl(old, "knob", "import", export, "--why", "test"); err != nil {
			t.Fatal(err)
		}
	}) {
		return
	}
	n := start(t, bin)
	expectOutput(n, "3s", "knob", "get", "publish.inbox_wait", "--local")
	expectOutput(n, "", "knob", "drift")
	expectOutput(n, "", "knob", "import", export, "--why", "test")
	if out, err := n.Ctl(bin, "knob", "export"); err != nil || !strings.Contains(out, "3s") || strings.Contains(out, "names_max") {
		t.Errorf("%v\n%s", err, out)
	}
}
