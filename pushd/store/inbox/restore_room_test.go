package inbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/storebackup"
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
func (x *box) fillWithOwn() {
	write := func(user, data string) {
		if _, err := x.append(x.t.Context(), subjectOf(false, []byte(user)), []byte(data)); err != nil {
			x.t.Fatal(err)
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
			x := open(t, newStore(t), knob, c.value, "inbox.timeout", "30s")
			x.fillWithOwn()
			before, _ := x.leaderInfo(t.Context(), streamMessages)
			backup, written := backupOf(t, c.user, c.size), 0
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			func() {
				defer func() { _ = recover() }()
				_ = x.restore(ctx, backup, func(step string) {
					if step == pushdapi.StepMessages {
						if written++; written > 40 {
							panic("the node dies")
						}
					}
				})
			}()
			x.wait("the backup's messages", func() bool {
				info, err := x.leaderInfo(t.Context(), streamMessages)
				return err == nil && info.State.LastSeq == before.State.LastSeq+41
			})
			if err := x.restore(t.Context(), backup, func(string) {}); err != nil {
				t.Fatal(err)
			}
			var all []string
			err := x.scanMessages(t.Context(), 0, unlimited, func(m *storebackup.Record) error {
				all = append(all, string(m.Data))
				return nil
			})
			if err != nil || !slices.Contains(all, "only in the store") {
				t.Errorf("the store's own message is lost: %v", err)
			}
			if after, err := x.leaderInfo(t.Context(), streamMessages); err != nil || retentionOf(after) != retentionOf(before) || after.Config.Metadata[metaLimits] != "" {
				t.Errorf("the limits have not returned: %+v, %v", after, err)
			}
		})
	}
}

func TestRestoreThatDoesNotFitChangesNothing(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	s.end()
	s.dir, s.room = t.TempDir(), 2<<20
	s.start()
	restoreTooMuch(t, open(t, s, "inbox.bytes_max", "1MiB", "inbox.timeout", "30s"))
}

func TestRestoreThatDoesNotFitOneReplicaChangesNothing(t *testing.T) {
	t.Parallel()
	s, _, _ := newReplicas(t, 8<<30, 8<<30, 2<<20)
	restoreTooMuch(t, openWith(t, s, func(c *Config) { c.Replicas = 3 }, "inbox.bytes_max", "1MiB", "inbox.timeout", "30s"))
}

func restoreTooMuch(t *testing.T, x *box) {
	t.Helper()
	x.fillWithOwn()
	err := x.restore(t.Context(), backupOf(t, "bob", 25_000), func(string) {})
	if _, unchanged := errors.AsType[BackupError](err); !unchanged || !errors.Is(err, errNoRoom) {
		t.Fatal(err)
	}
	x.wait("the store", x.Ready)
	x.expect(x.read("ann", 0), "only in the store")
}
