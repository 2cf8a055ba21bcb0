//go:build e2e && long

package e2e

import (
	"regexp"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// TestSetupBegunByRelease040 finishes an init and a join that the earlier release has left unfinished.
func TestSetupBegunByRelease040(t *testing.T) {
	j := newJoined(t, nil)
	old := *j
	old.release = testrelease.Programs(t, testrelease.V040)
	root := j.home + "/first"
	args := []string{"init", "--name", "n1", "--root", root}
	old.killAt(root+"/etc/pushd/init-pending.json", "n1", args...)
	out := j.do("n1", args...)
	tokens := regexp.MustCompile(`pf1\.\S+`).FindAllString(out, -1)
	if len(tokens) != 3 || exists(root+"/etc/pushd/init-pending.json") {
		t.Fatalf("init prints %d tokens, or keeps the old file", len(tokens))
	}
	first := j.bootRoot("n1", root)
	j.says("n1", "nodes")
	testlan.Eventually(t, "n1 stores messages", func() bool { return stores(t, first, "kept") })
	j.runSnippet(out, "env", "HOME="+j.home, "XDG_CONFIG_HOME="+j.home)

	root = j.home + "/next"
	args = []string{"join", tokens[0], "--name", "n2", "--root", root}
	old.killAt(root+"/etc/pushd/pushd.toml.staged", "n2", args...) // after the token was spent
	j.do("n2", args...)
	j.bootRoot("n2", root)
	j.says("n2", "nodes")
}
