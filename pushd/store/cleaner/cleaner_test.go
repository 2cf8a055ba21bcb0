//go:build integration

package cleaner_test

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/readcopy"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

func awaitStored(x *inboxtest.Node, want uint64) {
	x.T.Helper()
	x.Await(fmt.Sprint(want, " messages in the log"), func() bool {
		info, err := x.Client.LeaderInfo(x.T.Context(), streams.Messages)
		return err == nil && info.State.Msgs <= want
	})
}

func busy(int) string { return "busy" }

func TestBusyUserDoesNotPushOutAQuietOne(t *testing.T) {
	for name, freeBytes := range map[string]int64{"with the read copy": 1 << 40, "without room for it": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) {
				c.Copy = readcopy.Config{Dir: filepath.Join(t.TempDir(), "copy"), SegmentBytes: 64 << 10, Disk: func(string) (int64, int64) { return freeBytes, 1 << 40 }}
			}, "inbox.messages_max", "3", "inbox.bytes_max", "1MiB")
			x.Store("quiet", "", "waits")
			for range 8 {
				for range 50 {
					x.Store("busy", "", strings.Repeat("x", 10_000))
				}
				awaitStored(x, 35)
			}
			x.Expect(x.Fetch("quiet", 0), "waits")
			if got := x.Fetch("busy", 0); len(got.Messages) != 3 || !got.Missed {
				t.Errorf("got %d messages, and the gap %t", len(got.Messages), got.Missed)
			}
		})
	}
}

// Only the first replica has a node here, so it must lead to clean.
func TestThreeReplicasAreCleaned(t *testing.T) {
	t.Parallel()
	s, replicas, _ := inboxtest.NewReplicas(t, 8<<30, 8<<30, 8<<30)
	knobs := []string{"inbox.messages_max", "2", "inbox.timeout", "30s"}
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Streams.Replicas = 3 }, knobs...)
	x.Await("the nodes to apply the limit", func() bool { return provision.CountLimitOf(x.Log.Info()).ByNodes })
	x.Fill(300, busy)
	x.Close()
	x = inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Streams.Replicas = 3
		c.Copy.Dir = filepath.Join(t.TempDir(), "copy")
	}, knobs...)
	x.Await("the first replica to lead", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), streams.RequestTimeout)
		defer cancel()
		_, _ = replicas[1].Replica.StepDown(ctx), replicas[2].Replica.StepDown(ctx) // the next round tries again
		info, err := x.Client.LeaderInfo(ctx, streams.Messages)
		return err == nil && streams.StateOf(info, 0).Leader == x.Client.Conn.ConnectedServerName()
	})
	awaitStored(x, 3)
	x.Await("the newest messages", func() bool { return slices.Equal(inboxtest.Texts(x.Fetch("busy", 0)), []string{"298", "299"}) })
}

func TestCleaningContinuesWhileALowerLimitSpreads(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.messages_max", "5")
	x.Fill(30, busy)
	x.Await("the nodes to apply the limit", func() bool { return provision.CountLimitOf(x.Log.Info()).ByNodes })
	x.Close()
	x = inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Copy.Dir = filepath.Join(t.TempDir(), "copy") }, "inbox.messages_max", "2", "inbox.trim_max", "10")
	x.Await("the lower limit", func() bool { return provision.CountLimitOf(x.Log.Info()).Current == 2 })
	if err := x.Cleaner.Clean(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitStored(x, 3) // by a later pass, although nothing is written
}

// No node has a read copy here, so none cleans. One message beyond the limit stays as evidence of the loss,
// and only a backup has it.
func TestSurplusIsIgnoredUntilItIsDeleted(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.messages_max", "2")
	x.Fill(10, busy)
	x.Close()
	x = inboxtest.Open(t, s, "inbox.messages_max", "50")
	x.Expect(x.Fetch("busy", 0), "8", "9")
	if !x.Fetch("busy", int64(x.Last()-3)).Missed {
		t.Error("the omitted message has no gap")
	}
	page, err := x.Maintenance.Survey(t.Context(), maintenance.SurveyPosition{}, 100)
	if err != nil || len(page.Rows) != 1 || page.Rows[0].Waiting != 2 {
		t.Errorf("the survey is %+v, %v", page, err)
	}
	if due, err := x.Reminders.Unacknowledged(t.Context(), []store.Reminder{{Seq: x.Last() - 2}}); err != nil || due[0] == nil {
		t.Errorf("the surplus message does not count as unacknowledged: %v", err)
	}
	var backup bytes.Buffer
	var saved []string
	if err := x.Maintenance.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	_, _, err = storebackup.Read(&backup, func(_ *storebackup.Header, r *storebackup.Record) error {
		if r.Kind.IsMessage() {
			saved = append(saved, string(r.Data))
		}
		return nil
	})
	if err != nil || !slices.Equal(saved, []string{"7", "8", "9"}) {
		t.Errorf("the backup has %q, %v", saved, err)
	}
}

func TestNodesTakeTheLimitOverFromTheServer(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	external := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Streams.External = true
		c.Provision.Fleet = func() []string { return []string{"fleet"} }
	}, "inbox.messages_max", "5")
	external.Fill(10, busy)
	external.Store("quiet", "", "waits")
	awaitStored(external, 7)
	external.Close()
	x := inboxtest.OpenWith(t, s, func(*inboxtest.Config) {}, "inbox.messages_max", "2", "inbox.trim_max", "10")
	x.Await("the lower limit", func() bool { return provision.CountLimitOf(x.Log.Info()).Current == 2 })
	x.Await("the nodes to apply the limit", func() bool { return provision.CountLimitOf(x.Log.Info()).ByNodes })
	x.Expect(x.Fetch("busy", 0), "8", "9")
	if !x.Fetch("busy", 0).Missed || x.Fetch("quiet", 0).Missed {
		t.Error("only the busy user should get a gap")
	}
}

func TestCleanerThatIsHeldUpWarnsBeforeALoss(t *testing.T) {
	t.Parallel()
	hanging, release := context.WithCancel(t.Context())
	defer release()
	x := inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) {
		c.Copy = readcopy.Config{Dir: filepath.Join(t.TempDir(), "copy"), Disk: func(string) (int64, int64) {
			<-hanging.Done()
			return 1 << 40, 1 << 40
		}}
	}, "inbox.messages_max", "3", "inbox.bytes_max", "1MiB")
	x.Store("quiet", "", "waits")
	for range 60 {
		x.Store("busy", "", strings.Repeat("x", 10_000))
	}
	x.Await("the warning", func() bool { return x.Cleaner.Problem() != "" })
	x.Expect(x.Fetch("quiet", 0), "waits")
	release()
	awaitStored(x, 35)
	x.Await("the end of the warning", func() bool { return x.Cleaner.Problem() == "" })
}

func TestNodeThatLagsBehindTheCleanerNoticesTheHole(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.messages_max", "2")
	position := x.Store("quiet", "", "waits").Seq
	x.Fill(10, busy)
	x.Await("a pass", func() bool { return x.Cleaner.Clean(t.Context()) == nil })
	var suspect atomic.Int32
	lagging := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.From = position
		c.Events.Arrived = func(m *store.Message) {
			if m.AfterHole {
				suspect.Add(1)
			}
		}
	}, "inbox.messages_max", "2")
	lagging.Await("three messages after a hole", func() bool { return suspect.Load() == 3 })
	got := lagging.Fetch("busy", int64(position))
	lagging.Expect(got, "8", "9")
	if !got.Missed {
		t.Error("the deleted messages have no gap")
	}
}
