package daemon_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/system/daemon"
)

func TestListenUnixKeepsAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(path, []byte("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := daemon.ListenUnix(path, "admin socket")
	kept, _ := os.ReadFile(path)
	if err == nil || !strings.Contains(err.Error(), "is not a socket") || string(kept) != "key" {
		t.Errorf("the error is %v, and the file has %q", err, kept)
	}
}
