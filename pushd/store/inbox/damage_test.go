//go:build integration

package inbox_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/msglog"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// damage flips a bit of a stored message, and returns the path of its block.
func damage(t *testing.T, s *inboxtest.Server, text string) (block string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(s.Dir, "*", "jetstream", "$G", "streams", streams.Messages, "msgs", "*.blk"))
	for _, path := range paths {
		data, _ := os.ReadFile(path)
		if at := bytes.Index(data, []byte(text)); at >= 0 {
			data[at] ^= 0x40
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
			return path
		}
	}
	t.Fatalf("%q is not in %v", text, paths)
	return ""
}

// expectOneGap returns the position from which ann gets no further gap.
func expectOneGap(x *inboxtest.Node, position uint64) uint64 {
	x.T.Helper()
	x.Await("a position after the loss", func() bool { return x.Last() >= x.Log.Lost().Before })
	got := x.Fetch("ann", int64(position))
	if got.Err != nil || !got.Missed || got.More {
		x.T.Fatalf("no gap: %+v", got)
	}
	if again := x.Fetch("ann", int64(got.Upto)); again.Err != nil || again.Missed {
		x.T.Errorf("a second gap: %+v", again)
	}
	return got.Upto
}

func TestDamagedRecordIsAGap(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	restart := func(old *inboxtest.Node, change func()) *inboxtest.Node {
		old.Close()
		s.Stop()
		change()
		s.Start()
		return inboxtest.Open(t, s)
	}
	x := inboxtest.Open(t, s)
	position := x.Store("ann", "", "first").Seq
	x.Store("ann", "", "second")
	x.Store("bob", "", "third")

	var block string
	x = restart(x, func() { block = damage(t, s, "second") })
	position = expectOneGap(x, position)

	x.Store("ann", "", "fourth")
	x.Store("bob", "", "fifth")
	x = restart(x, func() {})
	if got := x.Fetch("ann", int64(position)); got.Missed || len(got.Messages) != 1 {
		t.Errorf("after a restart without new damage: %+v", got)
	}

	x = restart(x, func() { damage(t, s, "fourth") })
	position = expectOneGap(x, position)

	// Without its index, as after a crash, the server forgets the position of a damaged last record.
	lost := x.Store("ann", "", "sixth").Seq
	x = restart(x, func() {
		damage(t, s, "sixth")
		_ = os.Remove(filepath.Join(filepath.Dir(block), "index.db"))
	})
	expectOneGap(x, position)
	if next := x.Store("ann", "", "seventh").Seq; next <= lost {
		t.Errorf("position %d was used again, after %d", next, lost)
	}
}

func TestRunningNodeLearnsOfDamage(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	var refetched atomic.Bool
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Refetch = func() { refetched.Store(true) } })
	x.Store("ann", "", "first")
	position := x.Store("ann", "", "second").Seq
	s.Stop()
	damage(t, s, "first")
	s.Start()
	x.Await("the call for the connected clients", refetched.Load)
	expectOneGap(x, position)
}

func TestRebootKeepsTheGapOfAReplacedStore(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	second := func(c *inboxtest.Config) { c.Provision.Generation = func() uint64 { return 2 } }
	inboxtest.OpenWith(t, s, second).Close()
	s.Stop()
	if err := os.WriteFile(filepath.Join(s.Dir, "boot_id"), []byte("an earlier boot"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Start()
	x := inboxtest.OpenWith(t, s, second)
	if first := x.Log.Info().State.FirstSeq; first <= x.Log.Lost().Before {
		t.Fatalf("the reboot has left the record %d from the time of the loss", first)
	}
	got := x.Fetch("ann", -1)
	if got.Err != nil || !got.Missed {
		t.Fatalf("no gap: %+v", got)
	}
	x.Ack("ann", got.Upto)
	if again := x.Fetch("ann", -1); again.Err != nil || again.Missed {
		t.Errorf("a gap after the acknowledgement: %+v", again)
	}
}

// A node reopens the store for a new generation, and may have read past the loss by then.
func TestReopenedStoreReportsANewLoss(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	var losses msglog.Losses
	inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Losses = &losses }).Close()
	other := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Provision.Generation = func() uint64 { return 2 } })
	position := other.Store("ann", "", "after the loss").Seq
	var refetched atomic.Bool
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Losses = &losses
		c.From = position
		c.Refetch = func() { refetched.Store(true) }
	})
	if !refetched.Load() {
		t.Error("the connected clients do not read again")
	}
	expectOneGap(x, position)
}

func TestReadOfADamagedRecordFailsABackupAndIsAGap(t *testing.T) {
	t.Parallel()
	f := func(t *testing.T, s *inboxtest.Server, dirs ...string) {
		x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Streams.Replicas = len(dirs) }, "inbox.timeout", "30s")
		position := x.Store("ann", "", "first").Seq
		x.Store("ann", "", "second")
		for range 12 { // so that the block is no longer the one that the server writes to
			x.Store("bob", "", strings.Repeat("x", 1<<20-1000))
		}
		x.Await("a backup of the intact store", func() bool { return x.Maintenance.Backup(t.Context(), io.Discard) == nil })
		for _, dir := range dirs {
			damage(t, &inboxtest.Server{Dir: dir}, "second")
		}
		x.Await("a backup that reads the disk", func() bool {
			runtime.GC() // the server keeps a block in memory until then
			var backup bytes.Buffer
			err := x.Maintenance.Backup(t.Context(), &backup)
			if err == nil && !bytes.Contains(backup.Bytes(), []byte("second")) {
				t.Fatal("a backup without the message has succeeded")
			}
			return errors.Is(err, engine.ErrDamaged)
		})
		x.Await("the loss", func() bool { return x.Log.Lost().NeedsGap(position) })
	}
	t.Run("one replica", func(t *testing.T) {
		s := inboxtest.NewServer(t)
		f(t, s, s.Dir)
	})
	t.Run("three replicas", func(t *testing.T) {
		s, _, dirs := inboxtest.NewReplicas(t, 8<<30, 8<<30, 8<<30)
		f(t, s, dirs...)
	})
}
