//go:build integration

package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestJoinIsPromoted(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 1, newPipeNet())
	c.write("a")
	for i, id := range []string{"k2", "k3"} {
		s := c.join(id)
		if m, ok := s.member(id); !ok {
			t.Fatalf("%s is not a member: %+v", id, m)
		}
		c.eventually(id+" with a vote", func() bool { m, _ := c.leader().member(id); return m.Voter })
		c.write(fmt.Sprint("b", i))
	}
	c.agree("a", "b0", "b1")
	c.kill(c.leader().cfg.ID)
	c.write("c") // the joined ones are a majority now
	c.agree("a", "b0", "b1", "c")
}

// TestPromotionOfOneThatLeaves: a vote that was meant for an older configuration
// is not given.
func TestPromotionOfOneThatLeaves(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 1, newPipeNet(), func(cfg *Config) { cfg.Timing.Stable = time.Hour })
	c.join("k2")
	l := c.leader()
	before := l.configIndex()
	c.join("k3")
	if err := l.promote(t.Context(), "k2", before); err == nil {
		t.Error("promoted by an old configuration")
	}
	if m, _ := l.member("k2"); m.Voter {
		t.Error("it has a vote")
	}
	c.eventually("promotion", func() bool { return l.promote(t.Context(), "k2", l.configIndex()) == nil })
}

// TestFormerLeaderWithFullDisk: its log ends with entries that nobody else has,
// and there is no room to replace them. The leader says that it is behind, and it
// catches up when there is room.
func TestFormerLeaderWithFullDisk(t *testing.T) {
	t.Parallel()
	pipes, disks := newPipeNet(), map[string]*powerFS{}
	c := newCluster3(t, pipes, func(cfg *Config) {
		if disks[cfg.ID] == nil {
			disks[cfg.ID] = newPowerFS(1)
			disks[cfg.ID].restart(0)
		}
		cfg.files, cfg.segment = disks[cfg.ID], 16<<10
	})
	c.write("a")
	c.agree("a")
	old := c.leader()
	id := old.cfg.ID
	pipes.split(true, c.address(id))
	for range 3 {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		_, _, _ = old.Apply(ctx, []byte("lost"))
		cancel()
	}
	delete(c.members, id)
	c.write("b")
	c.write("c")
	disks[id].stopGrowth(true)
	pipes.split(false, c.address(id))
	c.eventually("refusals", func() bool { return old.Stats().AppendsFailed > 2 })
	l := c.leader()
	c.eventually("the leader saying that it is behind", func() bool {
		h := l.healths()[id]
		return !h.OK && strings.HasPrefix(h.Reason, "behind") && strings.Contains(h.Reason, errDisk.Error())
	})
	disks[id].stopGrowth(false)
	c.members[id] = old
	c.agree("a", "b", "c")
	c.eventually("the leader saying that it keeps up", func() bool { return c.leader().healths()[id].OK })
}

func TestNonvoterWaits(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 1, newPipeNet(), func(cfg *Config) { cfg.Timing.Stable = time.Hour })
	s := c.join("k2")
	c.write("a")
	c.agree("a")
	c.eventually("health of k2", func() bool {
		for _, m := range c.leader().Members() {
			if m.ID == "k2" {
				return m.Health.OK && !m.Voter
			}
		}
		return false
	})
	if s.State() == Leader || s.otherVoters() != 1 {
		t.Error("it counts without a vote")
	}
}

func TestRemovalOfLeaderIsRepeatableAfterFailedTransfer(t *testing.T) {
	t.Parallel()
	pipes := newPipeNet()
	c := newCluster3(t, pipes)
	var gone string
	c.eventually("a failed transfer", func() bool { // the leader may step down before it is asked
		l := c.leader()
		gone = l.cfg.ID
		pipes.split(true, c.address(gone))
		defer pipes.split(false, c.address(gone))
		return errors.Is(l.Remove(t.Context(), gone), ErrTransfer)
	})
	c.eventually("the removal", func() bool { return c.leader().Remove(t.Context(), gone) == nil })
}

func TestRemove(t *testing.T) {
	t.Parallel()
	c := newCluster3(t, newPipeNet())
	l := c.leader()
	if err := l.Remove(t.Context(), "nobody"); err == nil {
		t.Error("removed nobody")
	}
	// The leader hands over; its successor removes it.
	gone := l.cfg.ID
	if err := l.Remove(t.Context(), gone); !errors.As(err, &ErrNotLeader{}) && !errors.Is(err, ErrTransfer) {
		t.Fatalf("the leader removed itself: %v", err)
	}
	c.eventually("removal", func() bool { return c.leader().Remove(t.Context(), gone) == nil })
	if n := len(c.leader().Members()); n != 2 {
		t.Fatalf("%d members", n)
	}
	c.write("a")
	// It does not come back by itself.
	addr := c.leader().Addr()
	c.kill(gone)
	s := c.start(gone, func(cfg *Config) { cfg.Join = []string{addr} })
	c.eventually("knowledge of the removal", func() bool {
		return errors.Is(s.formStep(t.Context()), errRemoved) || slices.ContainsFunc(s.Members(), func(m Member) bool { return m.ID == gone })
	})
	c.write("b")
	if n := len(c.leader().Members()); n != 2 {
		t.Errorf("%d members after it came back", n)
	}
}

func TestLastVoterStays(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 1, newPipeNet())
	if err := c.leader().Remove(t.Context(), "k1"); err == nil {
		t.Error("the last voter was removed")
	}
}

func TestAddressChanges(t *testing.T) {
	t.Parallel()
	c := newCluster3(t, newPipeNet())
	c.write("a")
	follower := "k1"
	if c.leader().cfg.ID == follower {
		follower = "k2"
	}
	var others []string
	for id := range c.members {
		if id != follower {
			others = append(others, c.address(id))
		}
	}
	c.kill(follower)
	c.addrs[follower] = "moved:1"
	c.start(follower, func(cfg *Config) { cfg.Join = others })
	c.write("b")
	c.agree("a", "b")
	// Commands can reach the member before the leader has recorded its address.
	c.eventually("a voter at the new address", func() bool {
		m, _ := c.leader().member(follower)
		return m.Address == "moved:1" && m.Voter
	})
}

// TestSnapshotToLaggard: a member that was away longer than the log reaches
// back gets a snapshot.
func TestSnapshotToLaggard(t *testing.T) {
	t.Parallel()
	{
		c := newCluster3(t, newPipeNet(), func(cfg *Config) { cfg.TrailingEntries, cfg.segment = 2, 64<<10 })
		c.write("a0")
		follower := "k1"
		if c.leader().cfg.ID == follower {
			follower = "k2"
		}
		c.kill(follower)
		want := []string{"a0"}
		for i := range 20 {
			// WAL forgets whole segments only: a few of them are filled.
			cmd := fmt.Sprint("b", i, strings.Repeat("-", 16<<10))
			c.write(cmd)
			want = append(want, cmd)
		}
		l := c.leader()
		if err := l.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		if l.Stats().SnapshotIndex == 0 {
			t.Fatal("no snapshot")
		}
		c.write("c")
		want = append(want, "c")
		c.start(follower)
		c.agree(want...)
		if c.machines[follower].restores() != 1 {
			t.Errorf("it was brought up with %d snapshots", c.machines[follower].restores())
		}
		// And it starts from that snapshot.
		c.kill(follower)
		c.start(follower)
		c.agree(want...)
	}
}
