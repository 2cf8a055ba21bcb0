//go:build integration

package maintenance_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/api/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/inboxtest"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// restore restores a backup, and calls at for each step.
func restore(ctx context.Context, x *inboxtest.Node, backup []byte, at func(step string)) error {
	scratch, err := os.CreateTemp(x.T.TempDir(), "")
	if err != nil {
		return err
	}
	defer scratch.Close()
	_, err = x.Maintenance.Restore(ctx, maintenance.Restoring{Backup: bytes.NewReader(backup), Scratch: scratch, Progress: func(step string, _, _ uint64) { at(step) }})
	return err
}

// A restore that is cut short leaves the store paused, and the next one loses and doubles nothing.
func TestInterruptedRestore(t *testing.T) {
	t.Parallel()
	old := inboxtest.Open(t, inboxtest.NewServer(t))
	acked := old.Store("ann", "", "acknowledged").Seq
	old.Store("ann", "", "waiting")
	old.Ack("ann", acked)
	old.Await("the acknowledgement", func() bool {
		_, seq, _ := old.Client.GetIfExists(t.Context(), streams.Acks, streams.NewestOf(streams.AckSubject("ann")))
		return seq > 0
	})
	var backup bytes.Buffer
	if err := old.Maintenance.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	for _, last := range []string{pushdapi.StepMessages, pushdapi.StepAcks, pushdapi.StepResume} {
		x := inboxtest.Open(t, inboxtest.NewServer(t))
		t.Run(last, func(t *testing.T) {
			t.Parallel()
			x.T = t
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if _, err := x.Client.JS.Publish(ctx, streams.MessageSubject(false, []byte("ann")), []byte("meanwhile")); err != nil {
				t.Fatal(err)
			}
			err := restore(ctx, x, backup.Bytes(), func(step string) {
				if step == last {
					cancel()
				}
			})
			if err == nil {
				t.Fatal("the restore was not cut short")
			}
			x.Await("the fault", func() bool { _, paused := errors.AsType[*streams.PausedError](x.Fault()); return paused })
			if _, paused := errors.AsType[*streams.PausedError](x.Maintenance.Backup(t.Context(), new(bytes.Buffer))); !paused {
				t.Error("a half restored store can be backed up")
			}
			if err := restore(t.Context(), x, backup.Bytes(), func(string) {}); err != nil {
				t.Fatal(err)
			}
			x.Await("the store", x.Ready)
			x.Expect(x.Fetch("ann", -1), "waiting", "meanwhile")
			x.Expect(x.Fetch("ann", 0), "acknowledged", "waiting", "meanwhile")
		})
	}
}

// The first restore is cut short when it has already moved a follower's position to its copies.
func TestInterruptedRestoreKeepsAFollowersPosition(t *testing.T) {
	t.Parallel()
	x := inboxtest.Open(t, inboxtest.NewServer(t), "inbox.timeout", "30s")
	var backup bytes.Buffer
	if err := x.Maintenance.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	publish := func(subject string, data []byte) uint64 {
		seq, err := x.Client.Append(t.Context(), subject, data)
		if err != nil {
			t.Fatal(err)
		}
		return seq
	}
	news, ann := streams.MessageSubject(true, []byte("news")), streams.AckSubject(store.GroupsOf("ann"))
	position, _ := json.Marshal(acks.Cursor{Seq: publish(news, []byte("read"))})
	publish(ann, position)
	publish(news, []byte("unread"))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if restore(ctx, x, backup.Bytes(), func(step string) {
		if step == pushdapi.StepResume {
			cancel()
		}
	}) == nil {
		t.Fatal("the restore was not cut short")
	}
	if err := restore(t.Context(), x, backup.Bytes(), func(string) {}); err != nil {
		t.Fatal(err)
	}

	var f acks.Cursor
	position, _, err := x.Client.GetIfExists(t.Context(), streams.Acks, streams.NewestOf(ann))
	if err = errors.Join(err, json.Unmarshal(position, &f)); err != nil {
		t.Fatal(err)
	}
	var after []string
	err = x.Maintenance.ScanMessages(t.Context(), f.Seq, streams.Unlimited, func(m *storebackup.Record) error {
		after = append(after, string(m.Data))
		return nil
	})
	after = slices.Compact(after)
	if err != nil || !slices.Equal(after, []string{"unread"}) {
		t.Errorf("after the position come %q, %v", after, err)
	}
}

func TestRestoreKeepsTheStartOfAFollow(t *testing.T) {
	t.Parallel()
	old := inboxtest.Open(t, inboxtest.NewServer(t))
	old.StoreToGroup("news", "before")
	if _, err := old.Follow(t.Context(), "ann", []string{"news"}, true); err != nil {
		t.Fatal(err)
	}
	old.StoreToGroup("news", "after")
	var backup bytes.Buffer
	if err := old.Maintenance.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	x := inboxtest.Open(t, inboxtest.NewServer(t))
	if err := restore(t.Context(), x, backup.Bytes(), func(string) {}); err != nil {
		t.Fatal(err)
	}
	x.Await("the restored messages", func() bool { return x.Ready() && x.Log.Restored().Upto != 0 && x.Last() >= x.Log.Restored().Upto })
	x.Expect(x.FetchFollowed("ann", int64(x.Log.Restored().After+1), "news"), "after")
}
