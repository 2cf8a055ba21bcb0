//go:build integration

package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// Two of three replicas are damaged, each in another message. Then the server cannot open the third.
func TestDamagedReplicasAreRebuiltFromTheOthers(t *testing.T) {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	f := &storeFleet{t: t, keepers: keepers}
	dirs := map[string]string{"a": t.TempDir(), "b": t.TempDir(), "c": t.TempDir()}
	start := func(name string) *testnode.Node {
		return fleetMember(t, keepers, name, 3, func(c *testnode.Config) { c.StateDir = dirs[name] })
	}
	// blockWith returns the block of a node's replica that has a message, or "".
	blockWith := func(name, message string) (path string, data []byte) {
		paths, _ := filepath.Glob(filepath.Join(dirs[name], "inbox/together/jetstream/$G/streams/PUSH/msgs/*.blk"))
		for _, path := range paths {
			data, _ := os.ReadFile(path)
			if bytes.Contains(data, []byte(message)) {
				return path, data
			}
		}
		return "", nil
	}
	messages := []string{"first", "message-a", "message-b", "last"}
	awaitAll := func(name string) {
		for _, message := range messages {
			waitFor(t, name+" has "+message, func() bool {
				path, _ := blockWith(name, message)
				return path != ""
			})
		}
	}
	nodes := map[string]*testnode.Node{"a": start("a"), "b": start("b"), "c": start("c")}
	for _, message := range messages {
		f.stores(nodes["c"], message)
	}
	damaged := []string{"a", "b"}
	for _, name := range damaged {
		awaitAll(name)
	}
	for _, name := range damaged {
		nodes[name].Stop()
		path, data := blockWith(name, "message-"+name)
		if err := os.WriteFile(path, bytes.ReplaceAll(data, []byte("message-"+name), []byte("DAMAGED!!")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range damaged {
		nodes[name] = start(name)
	}
	for _, name := range damaged {
		awaitAll(name)
		waitFor(t, name+" has deleted its damaged replica", func() bool {
			aside, _ := filepath.Glob(filepath.Join(dirs[name], "aside/together.*"))
			return len(aside) == 0
		})
		nodes[name].Eventually("the damage is counted and gone", func(s *pushdapi.Stats) bool {
			return s.Engine != nil && s.Engine.StoreDamaged == 1 && !health.Has(s, pushdapi.ProblemStoreDamaged)
		})
	}
	nodes["c"].Stop()
	snapshots, _ := filepath.Glob(filepath.Join(dirs["c"], "inbox/together/jetstream/$SYS/_js_/_meta_/snapshots/*"))
	for _, path := range snapshots {
		if err := os.Truncate(path, 0); err != nil {
			t.Fatal(err)
		}
	}
	start("c").Eventually("the replica that does not open is rebuilt", func(s *pushdapi.Stats) bool {
		return s.StoreDisk != nil && s.Engine != nil && s.Engine.StoreDamaged == 1 && !health.Has(s, pushdapi.ProblemStoreDamaged)
	})
	awaitAll("c")
	f.stores(nodes["a"], "later")
	f.reads(nodes["b"], false, append(messages, "later")...)
}
