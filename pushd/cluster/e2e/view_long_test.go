//go:build e2e && long

package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestRelease020MustPassThrough030(t *testing.T) {
	const advice = "switch all nodes to release 0.3.0 first"
	programs := map[string]string{"n1": testlan.Program("pushd"), "n2": filepath.Join(testrelease.Programs(t, testrelease.V020), "pushd")}
	f := startFleetOn(t, 2, func(n *node) {
		n.program = filepath.Join(t.TempDir(), "pushd")
		n.install(programs[n.id])
	})
	testlan.Eventually(t, "pushctl status gives the advice", func() bool {
		return slices.ContainsFunc(f.status().Problems, func(p health.Finding) bool { return strings.Contains(p.Message, advice) })
	})
	for i, n := range f.nodes { // a rollback, then an upgrade
		testlan.Eventually(t, n.id+" knows the other node", func() bool {
			s := n.stats()
			return s != nil && len(s.Links) == 1
		})
		n.install(programs[f.nodes[1-i].id])
		out, err := f.command("upgrade", n.id).CombinedOutput()
		if err == nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), advice) {
			t.Fatalf("upgrade of %s: %v\n%s", n.id, err, out)
		}
	}
	old := f.nodes[1]
	for _, program := range []string{filepath.Join(testrelease.Programs(t, testrelease.V030), "pushd"), programs["n1"]} {
		old.install(program)
		old.upgrade()
		f.healthy()
		f.balanced()
	}
}
