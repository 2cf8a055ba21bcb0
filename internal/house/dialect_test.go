package house

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestPusherStaysInItsPackages checks that only its own packages, the configuration and the wiring mention the
// Pusher protocol. The rest of the programs knows only protocol.Dialect.
func TestPusherStaysInItsPackages(t *testing.T) {
	own := []string{"pushd/gateway/protocol/pusher", "pushd/api/pusher"}
	wiring := []string{"internal/config/nodeconfig", "pushd/control/config", "pushd/control/distributed", "internal/config/configitem", "pushd/node", "pushd/gateway/protocol/builtin"}
	root, mentions := findRoot(t), 0
	for _, tree := range []string{"pushd", "keeper", "pushctl", "internal", "client"} {
		err := fs.WalkDir(os.DirFS(root), tree, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/node_modules/") {
				return err
			}
			text, err := os.ReadFile(filepath.Join(root, path))
			if bytes.Contains(bytes.ToLower(text), []byte("pusher")) {
				if mentions++; !slices.Contains(slices.Concat(own, wiring), filepath.Dir(path)) {
					t.Errorf("%s mentions Pusher: add a trait or a hook to pushd/gateway/protocol instead", path)
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if mentions == 0 {
		t.Error("the search did not find the protocol's own packages")
	}
}
