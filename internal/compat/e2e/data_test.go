//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// TestStoredData starts today's node on what a node of the first release left behind.
func TestStoredData(t *testing.T) {
	t.Parallel()
	data, err := filepath.Abs("../testdata/" + testrelease.V010)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := command(dir, "tar", "-xJf", filepath.Join(data, "pushd-state.tar.xz"), "--no-same-owner"); err != nil {
		t.Fatal(err)
	}
	n := testprogram.Start(t, bin, filepath.Join(dir, "pushd-state"))
	says := func(want string, args ...string) {
		t.Helper()
		out, err := n.Ctl(bin, args...)
		for w := range strings.SplitSeq(want, "|") {
			if err != nil || !strings.Contains(out, w) {
				t.Errorf("pushctl %s: %v, not %q in\n%s", strings.Join(args, " "), err, w, out)
			}
		}
	}
	n.Eventually("its keeper leads and knows it", func() bool {
		out, err := n.Ctl(bin, "nodes", "-o", "json")
		return err == nil && strings.Contains(out, `"gw-1"`)
	})
	knobs, err := os.ReadFile(filepath.Join(data, "knobs.toml"))
	if err != nil {
		t.Fatal(err)
	}
	says(string(knobs), "knob", "export")
	says("drops.10s < 5000/s", "knob", "get", "replay.messages_max")
	says("football", "knob", "freezes")
	says("gw|operate|ro|read", "keeper", "tokens")
	says("r6|r13", "knob", "history")
	// In force on the node, not only known to its keeper.
	says("512", "knob", "get", "queue.messages_max", "--local")
	says("15:58:10", "rec", "at", "2026-12-18T15:58:10Z")
	says("211", "tee", "inspect", filepath.Join(data, "traffic.tee"))
	says("nothing to change", "knob", "import", filepath.Join(data, "knobs.toml"))

	contexts, err := os.ReadFile(filepath.Join(data, "contexts.toml"))
	config := filepath.Join(n.Dir, ".config/pushctl")
	if err := errors.Join(err, os.MkdirAll(config, 0o700),
		os.WriteFile(filepath.Join(config, "config.toml"), bytes.ReplaceAll(contexts, []byte("SOCKET"), []byte(n.AdminSocket())), 0o600)); err != nil {
		t.Fatal(err)
	}
	says("gw-1", "stats", "--context", "shop")
	for _, program := range []string{"pushd", "keeper"} { // with every key that it had
		if err := command(dir, filepath.Join(bin, program), "check-config", "--state-dir", dir, "--config", filepath.Join(data, program+".toml")); err != nil {
			t.Error(err)
		}
	}
}
