//go:build integration

package tee

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/teewire"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestReplayTellsDamageFromAnEnd(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.NodeName, c.Shadow = "gw-shadow", true })
	all := recordings(t)
	for _, name := range []string{"whole", "full before the tee ended", "killed within a block", "a block is damaged"} {
		c := all[name]
		path := filepath.Join(t.TempDir(), "r.tee")
		if err := os.WriteFile(path, c.file, 0o600); err != nil {
			t.Fatal(err)
		}
		out, errs, code := obeyed(t, nil, "tee", "replay", path, "--to", n.PrivateAddr(), "-o", "json")
		var r struct {
			State  teewire.Extent
			Detail string
			Driver struct{ Read map[string]uint64 }
		}
		if err := json.Unmarshal([]byte(out), &r); err != nil || code != c.code || r.State != c.state || r.Driver.Read["open"] != 1 {
			t.Errorf("%s: exit %d, want %d, state %q, want %q, %v in\n%s%s", name, code, c.code, r.State, c.state, err, out, errs)
		}
		if cut := strings.Contains(r.Detail, "is truncated"); cut != (c.state == teewire.Cut) {
			t.Errorf("%s: %q", name, r.Detail)
		}
		if told := strings.Contains(errs, "pushctl tee inspect"); told != (code != app.ExitFine) {
			t.Errorf("%s: what to do now is told: %v\n%s", name, told, errs)
		}
	}
}

// Files of a folder that were just begun, or lost, leave the others as they are.
func TestAFolderWithFilesWithoutAHead(t *testing.T) {
	n := testnode.Start(t, func(c *testnode.Config) { c.NodeName, c.Shadow = "gw-shadow", true })
	dir := t.TempDir()
	f := func(name string, file []byte, state teewire.Extent, want int) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), file, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"inspect", dir}, {"replay", dir, "--to", n.PrivateAddr()}} {
			out, errs, code := obeyed(t, nil, append(append([]string{"tee"}, args...), "-o", "json")...)
			var r struct {
				State   teewire.Extent
				Records map[string]uint64
				Driver  struct{ Read map[string]uint64 }
			}
			if err := json.Unmarshal([]byte(out), &r); err != nil || code != want || r.State != state || r.Records["open"]+r.Driver.Read["open"] != 1 {
				t.Errorf("%s after %s: exit %d, want %d, state %q, want %q, %v in\n%s%s", args[0], name, code, want, r.State, state, err, out, errs)
			}
		}
	}
	whole := recording(t, true)
	f("00000001.tee", whole, teewire.Whole, app.ExitFine)
	f("00000002.tee", nil, teewire.Cut, app.ExitPartial)
	f("00000002.tee", whole[:40], teewire.Cut, app.ExitPartial)
	f("00000003.tee", whole[:40], teewire.Damaged, app.ExitFailed)
}
