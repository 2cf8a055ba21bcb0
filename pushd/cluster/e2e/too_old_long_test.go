//go:build e2e && long

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/build"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func TestRelease080IsRefusedAndHarmsNobody(t *testing.T) {
	tooOld := filepath.Join(testrelease.Programs(t, testrelease.V080), "pushd")
	f := startFleetOn(t, 3, func(n *node) {
		n.program = filepath.Join(t.TempDir(), "pushd")
		n.install(testlan.Program("pushd"))
	})
	refused := func(args ...string) {
		t.Helper()
		out, err := f.command(args...).CombinedOutput()
		if err == nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), build.ErrTooOld.Error()) {
			t.Fatalf("pushctl %q: %v\n%s", args, err, out)
		}
	}
	old := f.nodes[2]
	old.install(tooOld)
	refused("upgrade", old.id)
	refused("restart", old.id)

	old.proc.Kill()
	old.run()
	testlan.Eventually(t, "the old node logs the refusal", func() bool { return strings.Contains(old.proc.Log.String(), build.ErrTooOld.Error()) })
	testlan.Eventually(t, "the status names the old node", func() bool {
		out, _ := f.command("status", "-o", "json").Output()
		return strings.Contains(string(out), "node_too_old") && strings.Contains(string(out), old.id+" (0.8.0") && !strings.Contains(string(out), `"node_down"`)
	})
	for user := range 30 {
		client := f.nodes[0].connect(user, "")
		testlan.Eventually(t, "a message passes between the other nodes", func() bool {
			r, err := f.nodes[1].api.Send(t.Context(), pushdapi.Send{User: userName(user), Data: []byte("1")})
			return err == nil && r.Delivered == 1 && len(r.Dropped) == 0
		})
		client.Close()
	}
}
