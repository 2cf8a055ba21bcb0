//go:build integration

package provision_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// waitForLimits waits until the replicas in dirs have all saved these limits of the message stream.
func waitForLimits(x *inboxtest.Node, dirs []string, messages, bytes int64) {
	x.T.Helper()
	for _, dir := range dirs {
		x.Await("the limits in "+dir, func() bool {
			var c jetstream.StreamConfig
			text, err := os.ReadFile(filepath.Join(dir, "together", "jetstream", "$G", "streams", streams.Messages, "meta.inf"))
			return err == nil && json.Unmarshal(text, &c) == nil && provision.CountLimitOf(&jetstream.StreamInfo{Config: c}).Current == messages && c.MaxBytes == bytes
		})
	}
}

func TestReplicaWithSmallDiskSharesTheLimits(t *testing.T) {
	t.Parallel()
	s, replicas, dirs := inboxtest.NewReplicas(t, 8<<30, 8<<30, 360<<20)
	three := func(c *inboxtest.Config) { c.Streams.Replicas = 3 }
	x := inboxtest.OpenWith(t, s, three, "inbox.bytes_max", "4GiB", "inbox.messages_max", "100")
	waitForLimits(x, dirs, 100, 256<<20)
	x.Close()
	if got := replicas[2].Figures().StoreMax; got != 360<<20 {
		t.Errorf("the small replica reports a limit of %d bytes", got)
	}

	x = inboxtest.OpenWith(t, s, three, "inbox.bytes_max", "4GiB", "inbox.messages_max", "2000")
	waitForLimits(x, dirs, 2000, 256<<20)
	x.Close()

	if err := replicas[2].Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	x = inboxtest.OpenWith(t, s, three, "inbox.bytes_max", "4GiB", "inbox.messages_max", "3000")
	waitForLimits(x, dirs[:2], 3000, 256<<20)
}

// A node of release 0.2.0 requests a size without asking for the replicas' capacity.
func TestReplicaAppliesLimitsBeyondItsDisk(t *testing.T) {
	t.Parallel()
	s, _, dirs := inboxtest.NewReplicas(t, 8<<30, 8<<30, 360<<20)
	x := inboxtest.OpenWith(t, s, func(c *inboxtest.Config) {
		c.Streams.Replicas = 3
		c.Provision.Authority = func(string) provision.Authority { return provision.MayNotChange }
	}, "inbox.bytes_max", "128MiB")
	if err := x.Provisioner.ForceLimits(t.Context(), 2000, 4<<30); err != nil {
		t.Fatal(err)
	}
	waitForLimits(x, dirs, 2000, 4<<30)
}

func TestLowerLimitDeletesOnlyWhatWasAllowed(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.messages_max", "50")
	for i := range 30 {
		x.Write(&store.Write{To: []byte("alice"), Data: fmt.Append(nil, i, strings.Repeat(" ", 50_000)), Ticket: uint32(i)})
	}
	x.Result(29)
	loss := func(want int64, changes map[string]string) {
		t.Helper()
		err := x.Provisioner.Preflight(t.Context(), changes)
		if e, ok := errors.AsType[*provision.LossError](err); want == 0 && err != nil || want > 0 && (!ok || e.Deleted != want || e.Of != 30) {
			t.Errorf("%v: %v; want a loss of %d", changes, err, want)
		}
	}
	loss(0, map[string]string{"inbox.messages_max": "30", "inbox.age_max": "1m", "inbox.bytes_max": "2MiB", "other.knob": "1"})
	loss(20, map[string]string{"inbox.messages_max": "10"})
	loss(0, map[string]string{"inbox.messages_max": "10", "inbox.trim_max": "20"})
	loss(10, map[string]string{"inbox.bytes_max": "1MiB"})
	if n, err := x.Provisioner.CountOlder(t.Context(), time.Now().Add(time.Hour), 30); n != 30 || err != nil {
		t.Errorf("%d messages are older than the future, %v", n, err)
	}

	low := inboxtest.Open(t, s, "inbox.messages_max", "10", "inbox.age_max", "100h")
	if got := low.Fetch("alice", 0); got.Waiting != 30 || got.Missed {
		t.Errorf("after a lower limit without permission: %d wait, missed %v", got.Waiting, got.Missed)
	}
	if e, ok := errors.AsType[*provision.LossError](low.Provisioner.PendingRetention()); !ok || e.Deleted != 20 {
		t.Errorf("pending: %v", low.Provisioner.PendingRetention())
	}
	if r := low.Figures().Retention; r.Messages != 50 || r.AgeSeconds != 100*3600 {
		t.Errorf("limits in force: %+v", r)
	}
	allowed := inboxtest.Open(t, s, "inbox.messages_max", "10", "inbox.trim_max", "20")
	if got := allowed.Fetch("alice", 0); got.Waiting != 10 || !got.Missed || allowed.Provisioner.PendingRetention() != nil {
		t.Errorf("with permission: %d wait, missed %v, pending %v", got.Waiting, got.Missed, allowed.Provisioner.PendingRetention())
	}
}

// A disk smaller than inbox.bytes_max is no reason to store nothing.
func TestSmallDisk(t *testing.T) {
	s := inboxtest.NewServer(t)
	s.Stop()
	s.DiskBytes = 200 << 20
	s.Start()
	x := inboxtest.Open(t, s)
	x.Store("alice", "", "1")
	x.Expect(x.Fetch("alice", -1), "1")
}

// What was dropped under a bound stays a gap when that is raised, also for a node that starts later.
func TestRaisingTheBoundHidesNoGap(t *testing.T) {
	s := inboxtest.NewServer(t)
	x := inboxtest.Open(t, s, "inbox.messages_max", "3")
	for i := range 6 {
		x.Store("alice", "", fmt.Sprint(i))
	}
	x.Store("bob", "", "0")
	for _, knobs := range [][]string{{"inbox.messages_max", "10"}, {"inbox.messages_max", "20"}, {"inbox.messages_max", "20", "inbox.age_max", "1h"}} {
		x = inboxtest.Open(t, s, knobs...)
		b := x.Fetch("alice", 0)
		x.Expect(b, "3", "4", "5")
		if !b.Missed || x.Fetch("bob", 0).Missed {
			t.Errorf("%v: only alice has missed something: %+v", knobs, b)
		}
	}
	last := x.Last()
	for i := range 6 {
		x.Store("alice", "", fmt.Sprint(i))
	}
	if b := x.Fetch("alice", int64(last)); b.Missed || len(b.Messages) != 6 {
		t.Errorf("under the new bound: %+v", b)
	}
}

func TestNoStreamIsMadeInAStoreThatMigrates(t *testing.T) {
	c := inboxtest.Defaults(t, inboxtest.NewServer(t).Connect())
	c.Provision.Outgrown = func() bool { return true }
	client, err := streams.New(c.Streams)
	if err != nil {
		t.Fatal(err)
	}
	_, err = provision.New(client, c.Provision).Open(t.Context())
	if made := <-client.JS.StreamNames(t.Context()).Name(); !strings.Contains(fmt.Sprint(err), "three replicas") || made != "" {
		t.Errorf("made %q: %v", made, err)
	}
}

func TestNewStoreNumbersAboveABusyOne(t *testing.T) {
	before := uint64(time.Now().UnixMicro())
	if seq := inboxtest.Open(t, inboxtest.NewServer(t)).Store("u", "", "1").Seq; seq < before || seq >= 1<<53 {
		t.Errorf("the first message is %d, want at least %d and below 2^53", seq, before)
	}
}

func TestLateChangeDoesNotEndAPause(t *testing.T) {
	c := inboxtest.Defaults(t, inboxtest.NewServer(t).Connect())
	client, err := streams.New(c.Streams)
	if err != nil {
		t.Fatal(err)
	}
	testwait.For(time.Minute).Until(t, "the connection", client.Conn.IsConnected)
	p := provision.New(client, c.Provision)
	before, err := p.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Pause(t.Context(), streams.PausedForRestore, "key"); err != nil {
		t.Fatal(err)
	}
	refusal := p.SetLimits(t.Context(), before, 50, 64<<20)
	if now, err := client.LeaderInfo(t.Context(), streams.Messages); err != nil || streams.PauseOf(now) == nil || refusal == nil {
		t.Errorf("the change returned %v, and the stream is %+v, %v", refusal, now, err)
	}
}
