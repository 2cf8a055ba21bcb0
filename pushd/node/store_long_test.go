//go:build integration && long

package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/system/filelock"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

func TestMessagesFlowWhileALargeStoreOpens(t *testing.T) {
	run := func(t *testing.T, inbox int, problem string) {
		f := &storeFleet{t: t, keepers: testkeeper.Start(t, 1, nil)}
		start := func(name string, inbox int, dir string) *testnode.Node {
			return fleetMember(t, f.keepers, name, inbox, func(c *testnode.Config) { c.StateDir, c.Knobs["message.bytes_max"] = dir, "1000KiB" })
		}
		dir := t.TempDir()
		n, gateway := start("a", inbox, dir), start("gateway", 0, t.TempDir())
		for i := 1; i < inbox; i++ {
			start(fmt.Sprint("b", i), inbox, t.TempDir())
		}
		f.stores(n, "first")
		large := []byte(`"` + strings.Repeat("x", 512<<10) + `"`)
		for i := range engine.LargeStore/len(large) + 20 {
			waitFor(t, "a large message is stored", func() bool {
				_, err := n.API.Send(t.Context(), pushdapi.Send{User: fmt.Sprint("filler", i), Class: "stored", Data: large})
				return err == nil
			})
		}
		n.Stop()
		indexes, _ := filepath.Glob(filepath.Join(dir, "inbox/*/jetstream/$G/streams/*/msgs/index.db"))
		for _, index := range indexes { // as after a crash
			_ = os.Remove(index)
		}
		slow, err := filelock.Try(filepath.Join(dir, "inbox", "abandoned.lock")) // makes the start last as long as the test needs
		if err != nil {
			t.Fatal(err)
		}
		n = start("a", inbox, dir)
		wantProblem(t, n, problem, "this node is opening its store", true)
		c := read(t, n, "user=live", 0)
		waitFor(t, "an ordinary message is delivered", func() bool {
			got, err := gateway.API.Send(t.Context(), pushdapi.Send{User: "live", Data: []byte(`"ordinary"`)})
			return err == nil && got.Delivered == 1
		})
		c.conn.Close()
		want := []string{"first", "last"}
		if inbox > 1 {
			f.stores(gateway, "meanwhile")
			want = []string{"first", "meanwhile", "last"}
		}
		_ = slow.Release()
		n.Eventually("the store is open", func(s *pushdapi.Stats) bool {
			return s.StoreDisk != nil && s.Inbox.Ready && s.Inbox.State != nil && s.Inbox.State.InSync() == inbox && s.Engine.StoreDamaged == 0
		})
		f.stores(n, "last")
		f.reads(n, false, want...)
	}
	t.Run("single", func(t *testing.T) { run(t, 1, pushdapi.ProblemStoreUnavailable) })
	t.Run("replica", func(t *testing.T) { run(t, 3, "store_degraded") })
}
