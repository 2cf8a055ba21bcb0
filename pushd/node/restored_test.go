//go:build integration

package node_test

import (
	"os"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// The restored store has grown past the client's position by the time the client returns.
func TestRestoredStoreSkipsNoNewMessage(t *testing.T) {
	t.Parallel()
	start := func(dir string) *testnode.Node {
		return testnode.Start(t, func(c *testnode.Config) { withInbox(c); c.StateDir = dir })
	}
	dir, backup := t.TempDir(), t.TempDir()
	n := start(dir)
	store(t, n, "other", "copied")
	n.Stop()
	if err := os.CopyFS(backup+"/inbox", os.DirFS(dir+"/inbox")); err != nil {
		t.Fatal(err)
	}
	n = start(dir)
	store(t, n, "u", "lost")
	c := read(t, n, "user=u&resume=1", 0)
	c.next("lost")
	pos := c.pos()
	c.leave(n)
	n.Stop()

	n = start(backup)
	store(t, n, "u", "new1", "new2")
	c = read(t, n, "user=u&resume=1&last="+pos, 0)
	for c.next("{"); strings.Contains(c.body.Text(), `"gap"`); {
		c.next("{")
	}
	if got := c.body.Text(); !strings.Contains(got, "new1") {
		t.Errorf("the first message is %s, want new1", got)
	}
}
