package app

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/security/identity"
)

func TestSpareIsNotToldToStartItsKeeper(t *testing.T) {
	root := t.TempDir()
	u := &unreachable{addrs: []string{filepath.Join(root, "run/keeper/keeper.sock")}, error: fs.ErrNotExist}
	if hint := unreachableHint(u); !strings.Contains(hint, "systemctl start keeper") {
		t.Errorf("on a host with a keeper: %s", hint)
	}
	dir := identity.Dir(filepath.Join(root, "var/lib/keeper/identity"))
	if err := errors.Join(os.MkdirAll(string(dir), 0o700), os.WriteFile(dir.Path(identity.StandbyFile), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if hint := unreachableHint(u); strings.Contains(hint, "systemctl") || !strings.Contains(hint, "spare") {
		t.Errorf("on a spare: %s", hint)
	}
}
