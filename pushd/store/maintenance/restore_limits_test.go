//go:build integration

package maintenance_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// backupOf returns a backup with 40 messages of one size for a user.
func backupOf(t *testing.T, user string, size int) []byte {
	var file bytes.Buffer
	w, err := storebackup.NewWriter(&file, storebackup.Header{})
	for i := range uint64(40) {
		err = errors.Join(err, w.Write(&storebackup.Record{Kind: storebackup.UserMessage, Seq: i + 1, ID: i + 1, Time: 4e18, Name: user, Data: make([]byte, size)}))
	}
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// fillWithOwn stores a message for ann, and after it 600 KB for other users.
func fillWithOwn(x *inboxtest.Node) {
	write := func(user, data string) {
		if _, err := x.Client.Append(x.T.Context(), streams.MessageSubject(false, []byte(user)), []byte(data)); err != nil {
			x.T.Fatal(err)
		}
	}
	write("ann", "only in the store")
	for i := range 20 {
		write(fmt.Sprint("user", i), strings.Repeat("x", 30_000))
	}
}

// The restore is cut short when it has written the backup's messages, but not yet the copies of the store's own.
func TestInterruptedRestoreNearTheLimitsLosesNothing(t *testing.T) {
	for knob, c := range map[string]struct {
		value, user string
		size        int
	}{"inbox.messages_max": {"10", "ann", 10}, "inbox.bytes_max": {"1MiB", "bob", 20_000}} {
		t.Run(knob, func(t *testing.T) {
			t.Parallel()
			x := inboxtest.Open(t, inboxtest.NewServer(t), knob, c.value, "inbox.timeout", "30s")
			fillWithOwn(x)
			before, _ := x.Client.LeaderInfo(t.Context(), streams.Messages)
			backup, written := backupOf(t, c.user, c.size), 0
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			func() {
				defer func() { _ = recover() }()
				_ = restore(ctx, x, backup, func(step string) {
					if step == pushdapi.StepMessages {
						written++
						if written > 40 {
							panic("the node dies")
						}
					}
				})
			}()
			x.Await("the backup's messages", func() bool {
				info, err := x.Client.LeaderInfo(t.Context(), streams.Messages)
				return err == nil && info.State.LastSeq == before.State.LastSeq+41
			})
			if err := restore(t.Context(), x, backup, func(string) {}); err != nil {
				t.Fatal(err)
			}
			var all []string
			err := x.Maintenance.ScanMessages(t.Context(), 0, streams.Unlimited, func(m *storebackup.Record) error {
				all = append(all, string(m.Data))
				return nil
			})
			if err != nil || !slices.Contains(all, "only in the store") {
				t.Errorf("the store's own message is lost: %v", err)
			}
			if after, err := x.Client.LeaderInfo(t.Context(), streams.Messages); err != nil || provision.RetentionOf(after) != provision.RetentionOf(before) || after.Config.Metadata[streams.MetaLimits] != "" {
				t.Errorf("the limits have not returned: %+v, %v", after, err)
			}
		})
	}
}

func TestRestoreThatDoesNotFitChangesNothing(t *testing.T) {
	t.Parallel()
	s := inboxtest.NewServer(t)
	s.Stop()
	s.Dir, s.DiskBytes = t.TempDir(), 2<<20
	s.Start()
	restoreTooMuch(t, inboxtest.Open(t, s, "inbox.bytes_max", "1MiB", "inbox.timeout", "30s"))
}

func TestRestoreThatDoesNotFitOneReplicaChangesNothing(t *testing.T) {
	t.Parallel()
	s, _, _ := inboxtest.NewReplicas(t, 8<<30, 8<<30, 2<<20)
	restoreTooMuch(t, inboxtest.OpenWith(t, s, func(c *inboxtest.Config) { c.Streams.Replicas = 3 }, "inbox.bytes_max", "1MiB", "inbox.timeout", "30s"))
}

func restoreTooMuch(t *testing.T, x *inboxtest.Node) {
	t.Helper()
	fillWithOwn(x)
	err := restore(t.Context(), x, backupOf(t, "bob", 25_000), func(string) {})
	if _, unchanged := errors.AsType[maintenance.BackupError](err); !unchanged || !errors.Is(err, maintenance.ErrNoSpace) {
		t.Fatal(err)
	}
	x.Await("the store", x.Ready)
	x.Expect(x.Fetch("ann", 0), "only in the store")
}

// The knobs reach the stream only at its next poll.
func TestRestoreUsesLimitsThatWereJustRaised(t *testing.T) {
	t.Parallel()
	registry := knob.NewRegistry()
	knobs := streams.NewKnobs(registry)
	x := inboxtest.OpenWith(t, inboxtest.NewServer(t), func(c *inboxtest.Config) { c.Streams.Knobs = knobs })
	var file bytes.Buffer
	w, err := storebackup.NewWriter(&file, storebackup.Header{})
	weekAgo := time.Now().Add(-7 * 24 * time.Hour).UnixNano()
	for i := range uint64(150) {
		err = errors.Join(err, w.Write(&storebackup.Record{Kind: storebackup.UserMessage, Seq: i + 1, ID: i + 1, Time: weekAgo, Name: "ann", Data: []byte("1")}))
	}
	_, refused := registry.SetMany(map[string]string{"inbox.age_max": "720h", "inbox.messages_max": "200"}, "test", "")
	if err := errors.Join(err, w.Close(), refused, restore(t.Context(), x, file.Bytes(), func(string) {})); err != nil {
		t.Fatal(err)
	}
	subject := streams.MessageSubject(false, []byte("ann"))
	stream, err := x.Client.JS.Stream(t.Context(), streams.Messages)
	if err != nil {
		t.Fatal(err)
	}
	info, err := stream.Info(t.Context(), jetstream.WithSubjectFilter(subject))
	if err != nil {
		t.Fatal(err)
	}
	if got := info.State.Subjects[subject]; got != 150 {
		t.Errorf("%d of 150 messages were restored", got)
	}
}
