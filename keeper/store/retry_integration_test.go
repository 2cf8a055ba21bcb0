//go:build integration

package store

import (
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// fullDisk has no space for terms and votes when told so.
type fullDisk struct {
	raft.StableStore
	mu   sync.Mutex
	full bool
	said int // refusals
}

// under is the seam in Config; the log has its own.
func (d *fullDisk) under(s raft.StableStore) raft.StableStore {
	d.StableStore = s
	return d
}

func (d *fullDisk) fill(full bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full = full
}

func (d *fullDisk) refuse() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.full {
		return nil
	}
	d.said++
	return syscall.ENOSPC
}

func (d *fullDisk) refusals() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.said
}

func (d *fullDisk) Set(key, val []byte) error {
	if err := d.refuse(); err != nil {
		return err
	}
	return d.StableStore.Set(key, val)
}

func (d *fullDisk) SetUint64(key []byte, val uint64) error {
	if err := d.refuse(); err != nil {
		return err
	}
	return d.StableStore.SetUint64(key, val)
}

// ownDisks gives each member a disk of its own.
func ownDisks(disks map[string]*fullDisk) func(*Config) {
	return func(cfg *Config) {
		disks[cfg.ID] = &fullDisk{}
		cfg.stable = disks[cfg.ID].under
	}
}

// TestFullDiskDuringElection: members that cannot save their term wait, this
// process lives on, and one leads as soon as there is space.
func TestFullDiskDuringElection(t *testing.T) {
	t.Parallel()
	disks := map[string]*fullDisk{}
	c := newCluster3(t, newPipeNet(), ownDisks(disks))
	c.write("a")
	c.agree("a")
	for _, d := range disks {
		d.fill(true)
	}
	c.kill(c.leader().cfg.ID)
	c.eventually("member that tries to vote", func() bool {
		for id := range c.members {
			if disks[id].refusals() > 2 {
				return true
			}
		}
		return false
	})
	for id, m := range c.members {
		if m.State() == Leader {
			t.Errorf("%s leads without having saved a term", id)
		}
		disks[id].fill(false)
	}
	c.write("b")
	c.agree("a", "b")
}

// TestFullDiskOfOne: a member alone that stops leading because its log takes
// nothing, and cannot even save a new term, leads again by itself.
func TestFullDiskOfOne(t *testing.T) {
	t.Parallel()
	disks, fs := map[string]*fullDisk{}, newPowerFS(1)
	fs.restart(0)
	c := foundCluster(t, 1, newPipeNet(), ownDisks(disks), func(cfg *Config) { cfg.files, cfg.segment = fs, 16<<10 })
	fill := func(full bool) {
		fs.mu.Lock()
		fs.full = full
		fs.mu.Unlock()
		disks["k1"].fill(full)
	}
	c.write("a")
	fill(true)
	if _, _, err := c.members["k1"].Apply(t.Context(), []byte("lost")); err == nil {
		t.Error("acknowledged though the disk is full")
	}
	c.eventually("attempts to save a term", func() bool { return disks["k1"].refusals() > 2 })
	fill(false)
	c.write("b")
	c.agree("a", "b")

	// The same once more; now it closes while it waits.
	fill(true)
	_, _, _ = c.members["k1"].Apply(t.Context(), []byte("lost"))
	before := disks["k1"].refusals()
	c.eventually("attempts to save a term", func() bool { return disks["k1"].refusals() > before+2 })
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		c.kill("k1")
	}()
	select {
	case <-closed:
	case <-time.After(patience):
		t.Fatal("a member that waits for its disk does not close")
	}
	fill(false)
	c.start("k1")
	c.ready("k1")
	c.agree("a", "b")
}

// TestLeaderWithFullDiskIsReplaced checks that the old leader does not win the next election.
// It runs in virtual time, because a stalled machine can delay that election without limit.
func TestLeaderWithFullDiskIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, replaceLeadersWithFullDisks)
}

func replaceLeadersWithFullDisks(t *testing.T) {
	disks := map[string]*powerFS{}
	c := newCluster3(t, newPipeNet(), func(cfg *Config) {
		disks[cfg.ID] = newPowerFS(1)
		disks[cfg.ID].restart(0)
		cfg.files = disks[cfg.ID]
	})
	c.write("a")
	c.agree("a")
	for range 3 {
		l := c.leader()
		led := l.Stats().Elections
		disks[l.cfg.ID].fill(true)
		if _, _, err := l.Apply(t.Context(), []byte("lost")); err == nil {
			t.Error("acknowledged though the disk is full")
		}
		next := c.leader()
		if next == l || l.Stats().Elections != led {
			t.Errorf("%s leads again with a full disk", l.cfg.ID)
		}
		disks[l.cfg.ID].fill(false)
		c.eventually("the member following", func() bool { return next.healths()[l.cfg.ID].OK || c.leader() != next })
	}
}

// TestFullDiskAtStart: the start says so instead of waiting for ever.
func TestFullDiskAtStart(t *testing.T) {
	t.Parallel()
	c := foundCluster(t, 1, newPipeNet())
	c.write("a")
	c.kill("k1")
	d := &fullDisk{full: true}
	cfg := c.configOf("k1", func(cfg *Config) {
		cfg.stable, cfg.Timing.Disk = d.under, 50*time.Millisecond
	})
	if _, err := Open(cfg); !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "free some disk space") {
		t.Errorf("open on a full disk: %v", err)
	}
	c.start("k1")
	c.ready("k1")
	c.agree("a")
}

// TestDeafLeader: a leader that waits for its disk is replaced, and follows
// when it is back.
func TestDeafLeader(t *testing.T) {
	t.Parallel()
	c := newCluster3(t, newPipeNet())
	c.write("a")
	old := c.leader()
	old.link.deafen(true)
	delete(c.members, old.cfg.ID)
	c.write("b")
	c.members[old.cfg.ID] = old
	old.link.deafen(false)
	c.agree("a", "b")
}
