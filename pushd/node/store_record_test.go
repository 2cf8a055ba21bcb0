//go:build integration

package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// storeFleet has keepers and a gateway, and store nodes that come and go.
type storeFleet struct {
	t       *testing.T
	keepers *testkeeper.Cluster
	gateway *testnode.Node
}

func newStoreFleet(t *testing.T) *storeFleet {
	t.Parallel()
	keepers := testkeeper.Start(t, 1, nil)
	return &storeFleet{t, keepers, fleetMember(t, keepers, "gateway", 0)}
}

func (f *storeFleet) start(name, dir string) *testnode.Node {
	return fleetMember(f.t, f.keepers, name, 1, func(c *testnode.Config) { c.StateDir = dir })
}

func sendStored(t *testing.T, n *testnode.Node, data string) error {
	r, err := n.API.Send(t.Context(), pushdapi.Send{User: "u", Class: "stored", ID: data, Data: []byte(`"` + data + `"`)})
	if err == nil && r.Seq == 0 {
		return errors.New("the message was not stored")
	}
	return err
}

func (f *storeFleet) stores(n *testnode.Node, data string) {
	f.t.Helper()
	waitFor(f.t, n.Name()+" stores "+data, func() bool { return sendStored(f.t, n, data) == nil })
}

func (f *storeFleet) refuses(n *testnode.Node) {
	f.t.Helper()
	if refusal, ok := errors.AsType[*pushdapi.Error](sendStored(f.t, n, "refused")); !ok || refusal.Code != "store" {
		f.t.Fatalf("%s does not refuse a stored message: %v", n.Name(), refusal)
	}
}

func (f *storeFleet) use(node string, force bool) error {
	_, err := f.keepers.Client().ChangeStores(f.t.Context(), keeperapi.StoresChange{Use: node, Force: force})
	return err
}

// reads connects a new client of the user, which must get a gap from the store if one is wanted, and then the messages.
// Only the store's gaps have a position. The others are for live messages, which a stalled node may have missed.
func (f *storeFleet) reads(n *testnode.Node, gap bool, messages ...string) {
	f.t.Helper()
	c := read(f.t, n, "user=u&resume=1", 0)
	var gaps []string
	defer c.conn.Close()
	for len(messages) > 0 {
		c.next("")
		switch frame := c.body.Text(); {
		case strings.Contains(frame, `"type":"gap"`) && strings.Contains(frame, `"pos"`):
			gaps = append(gaps, frame)
		case !strings.Contains(frame, `"data"`):
		case strings.Contains(frame, `"`+messages[0]+`"`):
			messages = messages[1:]
		default:
			f.t.Fatalf("got %s, want %s", frame, messages[0])
		}
	}
	if gap != (len(gaps) > 0) {
		f.t.Errorf("%s gives the gaps %s, want a gap: %t", n.Name(), gaps, gap)
	}
}

func copyDir(t *testing.T, from, to string) {
	if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from))); err != nil {
		t.Fatal(err)
	}
}

func TestReplacedStoreReturns(t *testing.T) {
	f, dir := newStoreFleet(t), t.TempDir()
	old := f.start("old", dir)
	f.stores(old, "first")
	f.reads(f.gateway, false, "first")
	old.Stop()

	fresh := f.start("new", t.TempDir())
	wantProblem(t, fresh, pushdapi.ProblemSecondStore, "pushctl store use new", true)
	f.refuses(fresh)
	if err := f.use("new", false); err == nil || !strings.Contains(err.Error(), "no longer uses the messages on old") {
		t.Fatalf("without force: %v", err)
	}
	for range 2 {
		if err := f.use("new", true); err != nil {
			t.Fatal(err)
		}
	}
	f.stores(f.gateway, "second")

	old = f.start("old", dir)
	wantProblem(t, old, pushdapi.ProblemSecondStore, "--from "+dir, true)
	f.stores(old, "third")
	for _, n := range []*testnode.Node{old, fresh, f.gateway} {
		f.reads(n, true, "second", "third")
	}

	if err := f.use("old", true); err != nil { // the operator goes back
		t.Fatal(err)
	}
	wantProblem(t, fresh, pushdapi.ProblemSecondStore, "which is on old", true)
	waitFor(t, "the old store serves", func() bool { s := old.Stats(); return s.StoreDisk != nil && s.Inbox.Ready })
	f.stores(f.gateway, "fourth")
	f.reads(f.gateway, true, "first", "fourth")
}

func TestReplacedStoreConfirmsWhileTheKeepersAreDown(t *testing.T) {
	f, dir := newStoreFleet(t), t.TempDir()
	old := f.start("old", dir)
	f.stores(old, "first")
	old.Stop()
	fresh := f.start("new", t.TempDir())
	waitFor(t, "the new store is chosen", func() bool { return f.use("new", true) == nil })
	f.stores(fresh, "second")
	c := read(t, fresh, "user=u&resume=1", 0)
	defer c.conn.Close()
	for !strings.Contains(c.body.Text(), `"second"`) {
		c.next("")
	}
	f.keepers.Stop(0)
	old = f.start("old", dir)
	f.stores(old, "astray")
	f.keepers.Run(0)
	for c.next(""); !strings.Contains(c.body.Text(), `"type":"gap"`) || !strings.Contains(c.body.Text(), `"pos"`); {
		c.next("")
	}
	record, err := f.keepers.Client().Stores(t.Context())
	if err != nil || len(record.Losses) != 1 || record.Losses[0].Node != "old" || record.Losses[0].Generation != 3 {
		t.Errorf("the record is %+v, %v", record, err)
	}
}

func TestDeletedDirectoryBeginsAGeneration(t *testing.T) {
	f, dir := newStoreFleet(t), t.TempDir()
	n := f.start("store", dir)
	f.stores(n, "first")
	n.Stop()
	if err := os.RemoveAll(filepath.Join(dir, "inbox")); err != nil {
		t.Fatal(err)
	}
	n = f.start("store", dir)
	f.stores(f.gateway, "second")
	f.reads(f.gateway, true, "second")
	wantProblem(t, n, pushdapi.ProblemStoreReplaced, "pushctl store use store", true)
	wantProblem(t, n, pushdapi.ProblemStoreReplaced, "from pushctl backup with pushctl restore", true)
	if err := f.use("store", false); err != nil {
		t.Fatal(err)
	}
	wantNoProblem(n, f.gateway)
}

// The keepers and a gateway without a volume come back after a power failure, and the store's host does not.
func TestKeepersRememberTheStore(t *testing.T) {
	f := newStoreFleet(t)
	n := f.start("store", t.TempDir())
	f.stores(f.gateway, "first")
	n.Stop()
	f.gateway.Stop()
	f.keepers.Stop(0)
	f.keepers.Run(0)
	gateway := fleetMember(t, f.keepers, "new-gateway", 0)
	wantProblem(t, gateway, pushdapi.ProblemStoreUnavailable, "start store with --inbox", true)
	f.refuses(gateway)
}

func TestRollbackWhileTheKeepersAreDown(t *testing.T) {
	f, dir, earlier, current := newStoreFleet(t), t.TempDir(), t.TempDir(), t.TempDir()
	n := f.start("store", dir)
	f.stores(n, "first")
	n.Stop()
	copyDir(t, dir, earlier)
	n = f.start("store", dir)
	f.stores(n, "second")
	n.Stop()
	copyDir(t, dir, current)
	f.keepers.Stop(0)

	copyDir(t, filepath.Join(earlier, "inbox"), filepath.Join(dir, "inbox"))
	n = f.start("store", dir)
	wantProblem(t, n, pushdapi.ProblemSecondStore, "outdated copy", true)
	f.refuses(n)
	n.Stop()

	unused := t.TempDir()
	copyDir(t, earlier, unused)
	n = f.start("store", unused) // nothing on this node shows the rollback
	n.Eventually("the copy is open", func(s *pushdapi.Stats) bool { return s.Inbox != nil && s.Inbox.Ready })
	f.reads(n, false, "first")
	f.keepers.Run(0)
	wantProblem(t, n, pushdapi.ProblemSecondStore, "put the current directory back", true)
	n.Stop()
	n = f.start("store", current) // the copy has stored nothing
	f.stores(n, "on the original")
	f.reads(n, false, "first", "second", "on the original")
	n.Stop()
	f.keepers.Stop(0)

	n = f.start("store", earlier)
	f.stores(n, "on the copy")
	n.Stop()
	n = f.start("store", earlier) // a restart does not hide that message
	f.keepers.Run(0)
	wantProblem(t, n, pushdapi.ProblemSecondStore, "has stored data while the keepers were away", true)
	n.Stop()
	n = f.start("store", current) // it would use the positions of the copy's messages again
	wantProblem(t, n, pushdapi.ProblemSecondStore, "neither it nor the original", true)
	if err := f.use("store", true); err != nil {
		t.Fatal(err)
	}
	f.stores(n, "third")
	f.reads(n, true, "third")
	if len(filesWith(t, current, "second")) == 0 {
		t.Error("the outdated files were not kept")
	}
}
