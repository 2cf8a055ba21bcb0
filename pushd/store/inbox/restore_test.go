package inbox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/storebackup"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// restore restores a backup, and calls at for each step.
func (x *box) restore(ctx context.Context, backup []byte, at func(step string)) error {
	scratch, err := os.CreateTemp(x.t.TempDir(), "")
	if err != nil {
		return err
	}
	defer scratch.Close()
	_, err = x.Restore(ctx, Restoring{Backup: bytes.NewReader(backup), Scratch: scratch, Progress: func(step string, _, _ uint64) { at(step) }})
	return err
}

// A restore that is cut short leaves the store paused, and the next one loses and doubles nothing.
func TestInterruptedRestore(t *testing.T) {
	t.Parallel()
	old := open(t, newStore(t))
	acked := old.write("ann", "", "acknowledged").Seq
	old.write("ann", "", "waiting")
	old.Ack("ann", acked)
	old.wait("the acknowledgement", func() bool {
		_, seq, _ := old.fromLeader(t.Context(), streamFloors, newestOf(floorSubject("ann")))
		return seq > 0
	})
	var backup bytes.Buffer
	if err := old.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	for _, last := range []string{pushdapi.StepMessages, pushdapi.StepAcks, pushdapi.StepResume} {
		x := open(t, newStore(t))
		t.Run(last, func(t *testing.T) {
			t.Parallel()
			x.t = t
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if _, err := x.js.Publish(ctx, subjectOf(false, []byte("ann")), []byte("meanwhile")); err != nil {
				t.Fatal(err)
			}
			err := x.restore(ctx, backup.Bytes(), func(step string) {
				if step == last {
					cancel()
				}
			})
			if err == nil {
				t.Fatal("the restore was not cut short")
			}
			x.wait("the fault", func() bool { _, paused := errors.AsType[*PausedError](x.Fault()); return paused })
			if _, paused := errors.AsType[*PausedError](x.Backup(t.Context(), new(bytes.Buffer))); !paused {
				t.Error("a half restored store can be backed up")
			}
			if err := x.restore(t.Context(), backup.Bytes(), func(string) {}); err != nil {
				t.Fatal(err)
			}
			x.wait("the store", x.Ready)
			x.expect(x.read("ann", -1), "waiting", "meanwhile")
			x.expect(x.read("ann", 0), "acknowledged", "waiting", "meanwhile")
		})
	}
}

// The first restore is cut short when it has already moved a follower's position to its copies.
func TestInterruptedRestoreKeepsAFollowersPosition(t *testing.T) {
	t.Parallel()
	x := open(t, newStore(t), "inbox.timeout", "30s")
	var backup bytes.Buffer
	if err := x.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	publish := func(subject string, data []byte) uint64 {
		seq, err := x.append(t.Context(), subject, data)
		if err != nil {
			t.Fatal(err)
		}
		return seq
	}
	news, ann := subjectOf(true, []byte("news")), floorSubject(store.GroupsOf("ann"))
	position, _ := json.Marshal(floor{Seq: publish(news, []byte("read"))})
	publish(ann, position)
	publish(news, []byte("unread"))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if x.restore(ctx, backup.Bytes(), func(step string) {
		if step == pushdapi.StepResume {
			cancel()
		}
	}) == nil {
		t.Fatal("the restore was not cut short")
	}
	if err := x.restore(t.Context(), backup.Bytes(), func(string) {}); err != nil {
		t.Fatal(err)
	}

	var f floor
	position, _, err := x.fromLeader(t.Context(), streamFloors, newestOf(ann))
	if err = errors.Join(err, json.Unmarshal(position, &f)); err != nil {
		t.Fatal(err)
	}
	var after []string
	err = x.scanMessages(t.Context(), f.Seq, unlimited, func(m *storebackup.Record) error {
		after = append(after, string(m.Data))
		return nil
	})
	if after = slices.Compact(after); err != nil || !slices.Equal(after, []string{"unread"}) {
		t.Errorf("after the position come %q, %v", after, err)
	}
}
