//go:build integration

package node_test

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testnode"
)

// sharded is a fleet with a node for the main shard, one for the shard eu, and a gateway.
type sharded struct {
	t                 *testing.T
	keepers           *testkeeper.Cluster
	main, eu, gateway *testnode.Node
}

func startSharded(t *testing.T) *sharded {
	f := &sharded{t: t, keepers: testkeeper.Start(t, 1, nil)}
	f.main, f.eu, f.gateway = f.start("main", 1, "", ""), f.start("eu", 1, "eu", ""), f.start("gateway", 0, "", "")
	waitFor(t, "three nodes", func() bool { return len(f.confirmed().Nodes) == 3 })
	f.change(keeperapi.PlacementChange{Action: keeperapi.PlaceAddShard, Shard: "eu"})
	f.ready(f.main, f.eu, f.gateway)
	return f
}

func (f *sharded) start(name string, inbox int, shard, dir string) *testnode.Node {
	return testnode.Start(f.t, func(c *testnode.Config) {
		c.NodeName, c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox, c.Fleet.Shard = name, f.keepers.Addresses(), "127.0.0.1:0", inbox, shard
		c.Knobs["recorder.on"] = "off"
		if c.Loops, c.Knobs["close.wait"], c.Knobs["inbox.bytes_max"] = 1, "100ms", "64MB"; dir != "" {
			c.StateDir = dir
		}
	})
}

func (f *sharded) ready(nodes ...*testnode.Node) {
	for _, n := range nodes {
		n.Eventually("both shards are open", func(s *pushdapi.Stats) bool {
			return s.Inbox != nil && len(s.Inbox.Shards) == 2 && s.Inbox.Shards[0].Ready && s.Inbox.Shards[1].Ready
		})
	}
}

func (f *sharded) confirmed() (s *keeperapi.PlacementStatus) {
	keeper := f.keepers.Client()
	waitFor(f.t, "all nodes confirm the placement", func() bool {
		var err error
		s, err = keeper.Placement(f.t.Context())
		return err == nil && len(s.Behind) == 0
	})
	return s
}

func (f *sharded) change(c keeperapi.PlacementChange) (revision uint64) {
	f.t.Helper()
	var err error
	waitFor(f.t, "the nodes keep their sessions until the change", func() bool {
		c.Revision = f.confirmed().Revision
		err = f.keepers.Client().ChangePlacement(f.t.Context(), c)
		return err == nil || !strings.Contains(err.Error(), "has not confirmed the placement")
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return f.confirmed().Revision
}

// copy begins to move a prefix to the shard eu, and imports its data.
func (f *sharded) copy(prefix string) (*pushdapi.StoreRestored, error) {
	revision := f.change(keeperapi.PlacementChange{Action: keeperapi.PlaceBegin, Prefix: prefix, Shard: "eu"})
	return f.gateway.API.ImportPrefix(f.t.Context(), revision, func(pushdapi.RestoreStep) {})
}

func (f *sharded) move(prefix string) *pushdapi.StoreRestored {
	f.t.Helper()
	r, err := f.copy(prefix)
	if err != nil {
		f.t.Fatal(err)
	}
	f.change(keeperapi.PlacementChange{Action: keeperapi.PlaceFinish, Prefix: prefix, Copied: r.Copied})
	f.ready(f.main, f.eu, f.gateway)
	return r
}

// storeSoon stores a message, and tries again while a shard is reopening.
func storeSoon(t *testing.T, n *testnode.Node, m pushdapi.Send, text string) {
	t.Helper()
	m.ID, m.Class, m.Data = text, "stored", []byte(`"`+text+`"`)
	waitFor(t, text+" is stored", func() bool {
		got, err := n.API.Send(t.Context(), m)
		return err == nil && got.Stored+got.Dropped["duplicate"] == 1
	})
}

func TestMoveToAShard(t *testing.T) {
	t.Parallel()
	f := startSharded(t)
	ann, room := pushdapi.Send{User: "eu:ann"}, pushdapi.Send{Group: "eu:room"}
	for _, path := range []string{"eu:ann/groups/eu:room", "bob/groups/eu:room"} {
		if status, answer := follows(t, f.gateway, "PUT", path); status != http.StatusOK {
			t.Fatal(status, answer)
		}
	}
	away := read(t, f.gateway, "user=eu:ann&resume=1", 0)
	storeSoon(t, f.main, ann, "seen")
	away.nextMessage("seen")
	pos := away.pos()
	away.leave(f.gateway)
	storeSoon(t, f.main, ann, "before")
	storeSoon(t, f.main, room, "room-before")
	storeSoon(t, f.main, pushdapi.Send{User: "bob"}, "stays")

	if _, err := f.copy("eu:"); err == nil || !strings.Contains(err.Error(), `"bob" follows the group "eu:room"`) {
		t.Fatalf("a move that splits a follow: %v", err)
	}
	f.main.Eventually("the unfinished move is a problem", func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return strings.Contains(p.Message, "pushctl shards cancel") })
	})
	f.change(keeperapi.PlacementChange{Action: keeperapi.PlaceCancel, Prefix: "eu:"})
	waitFor(t, "bob stops following", func() bool {
		status, _ := follows(t, f.gateway, "DELETE", "bob/groups/eu:room")
		return status == http.StatusOK
	})

	there := read(t, f.main, "user=eu:cat&resume=1", 0)
	storeSoon(t, f.main, pushdapi.Send{User: "eu:cat"}, "cat-before")
	there.nextMessage("cat-before")
	if r := f.move("eu:"); r.Messages != 4 || r.Follows != 1 {
		t.Errorf("copied %+v", r)
	}
	storeSoon(t, f.gateway, pushdapi.Send{User: "eu:cat"}, "cat-after")
	_ = there.conn.SetDeadline(time.Now().Add(time.Minute)) // the move may have used up the first one
	there.nextMessage("cat-after")                          // and no message twice
	if status, _ := follows(t, f.gateway, "PUT", "bob/groups/eu:room"); status != http.StatusConflict {
		t.Errorf("following a group of another shard: %d", status)
	}
	if all, err := f.gateway.API.Inbox(t.Context(), 10); err != nil || all.Users != 3 {
		t.Errorf("the backlog counts the copies that were left behind: %+v, %v", all, err)
	}

	// A group of another shard is delivered live, and is a gap for a client that resumes.
	guest := read(t, f.eu, "user=dan&group=eu:room&resume=1", 0)
	storeSoon(t, f.main, room, "room-after")
	guest.nextMessage("room-after")
	storeSoon(t, f.main, pushdapi.Send{User: "dan"}, "for-dan")
	_ = guest.conn.SetDeadline(time.Now().Add(time.Minute))
	guest.nextMessage("for-dan")
	guestPos := guest.pos()
	guest.leave(f.eu)
	read(t, f.eu, "user=dan&group=eu:room&resume=1&last="+guestPos, 0).next(`"type":"gap"`)
	read(t, f.eu, "user=bob", 0).nextMessage("stays")

	f.main.Stop()
	storeSoon(t, f.gateway, ann, "after")
	read(t, f.gateway, "user=eu:ann&resume=1&last="+pos, 0).afterGap(`"before"`, `"room-before"`, `"room-after"`, `"after"`)
	f.gateway.Eventually("the lost shard is named", func(s *pushdapi.Stats) bool {
		return slices.ContainsFunc(s.Problems, func(p pushdapi.Problem) bool { return strings.HasPrefix(p.Message, "shard main: ") })
	})
}

func TestBackupRestoreAndEraseCoverAllShards(t *testing.T) {
	t.Parallel()
	old := startSharded(t)
	storeSoon(t, old.main, pushdapi.Send{User: "eu:PLANTED"}, "PLANTED-before")
	storeSoon(t, old.main, pushdapi.Send{User: "eu:ann"}, "first")
	storeSoon(t, old.main, pushdapi.Send{User: "bob"}, "of-main")
	old.move("eu:")
	storeSoon(t, old.main, pushdapi.Send{User: "eu:PLANTED"}, "PLANTED-after")
	storeSoon(t, old.main, pushdapi.Send{User: "eu:ann"}, "second")
	for _, n := range []*testnode.Node{old.main, old.eu} {
		waitFor(t, n.Name()+" has the string", func() bool { return len(filesWith(t, n.StateDir(), "PLANTED")) > 0 })
	}
	if got, err := old.gateway.API.Erase(t.Context(), "eu:PLANTED"); err != nil || !got.Complete || got.Messages != 2 {
		t.Fatalf("%+v, %v", got, err)
	}
	wipe(t, old.gateway)
	if files := append(filesWith(t, old.main.StateDir(), "PLANTED"), filesWith(t, old.eu.StateDir(), "PLANTED")...); len(files) > 0 {
		t.Errorf("the string is in %q", files)
	}
	if _, err := old.gateway.API.BackupStore(t.Context(), "none"); err == nil || !strings.Contains(err.Error(), "no shard") {
		t.Errorf("a backup of an unknown shard: %v", err)
	}
	file := backUp(t, old.gateway)
	for _, n := range []*testnode.Node{old.gateway, old.eu, old.main} {
		n.Stop()
	}

	f := startSharded(t)
	f.move("eu:")
	if r, err := f.gateway.API.RestoreStore(t.Context(), "eu", bytes.NewReader(file), func(pushdapi.RestoreStep) {}); err != nil || r.Messages != 2 || !slices.Equal(r.Shards, []string{"eu"}) {
		t.Fatalf("one shard: %+v, %v", r, err)
	}
	if r := restore(t, f.gateway, file); r.Messages != 3 || !slices.Equal(r.Shards, []string{"main", "eu"}) {
		t.Fatalf("all shards: %+v", r)
	}
	f.ready(f.gateway)
	read(t, f.gateway, "user=bob", 0).nextMessage("of-main")
	f.main.Stop()
	c := read(t, f.gateway, "user=eu:ann", 0)
	c.nextMessage("first")
	c.nextMessage("second")
}

func TestBackupNamesAShardThatIsDown(t *testing.T) {
	t.Parallel()
	f := startSharded(t)
	storeSoon(t, f.main, pushdapi.Send{User: "bob"}, "of-main")
	f.eu.Stop()
	if _, err := f.main.API.BackupStore(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "shard eu: the store is not responding") {
		t.Errorf("a backup of all shards: %v", err)
	}
}

func TestRemovingTheOnlyReplicaNeedsForce(t *testing.T) {
	t.Parallel()
	f := startSharded(t)
	keeper := f.keepers.Client()
	refused := func(node string) {
		t.Helper()
		if _, err := keeper.RemoveNode(t.Context(), node, keeperapi.RemoveRequest{}); err == nil || !strings.Contains(err.Error(), "has a replica of the shard "+node) {
			t.Fatalf("%s: %v", node, err)
		}
	}
	refused("main")
	refused("eu")
	f.eu.Stop()
	refused("eu")
	if _, err := keeper.RemoveNode(t.Context(), "eu", keeperapi.RemoveRequest{Force: true}); err != nil {
		t.Error(err)
	}
}

// A node that was stopped during a move starts while no keeper answers, and writes to the main shard.
func TestNodeWithAnOldPlacementLosesNothing(t *testing.T) {
	t.Parallel()
	f, dir := startSharded(t), t.TempDir()
	late := f.start("late", 0, "", dir)
	f.ready(late)
	late.Stop()
	f.move("eu:")
	f.keepers.Stop(0)
	storeSoon(t, f.start("late", 0, "", dir), pushdapi.Send{User: "eu:ann"}, "astray")
	read(t, f.eu, "user=eu:ann", 0).nextMessage("astray")
}

func TestAReplicaKeepsItsShard(t *testing.T) {
	t.Parallel()
	keepers, dir := testkeeper.Start(t, 1, nil), t.TempDir()
	config := func(shard string) func(*testnode.Config) {
		return func(c *testnode.Config) {
			c.Keeper.Addresses, c.Fleet.Listen, c.Fleet.Inbox, c.Fleet.Shard, c.StateDir = keepers.Addresses(), "127.0.0.1:0", 1, shard, dir
		}
	}
	n := testnode.Start(t, config(""))
	storeSoon(t, n, pushdapi.Send{User: "ann"}, "m")
	n.Stop()
	if err := testnode.Try(t, config("eu")); err == nil || !strings.Contains(err.Error(), "contains messages of the main shard") {
		t.Errorf("another shard on the same directory: %v", err)
	}
}
