//go:build integration

package engine_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// TestDiskThatWasFull has a node store again without a restart once there is room, alone
// and as one of three.
func TestDiskThatWasFull(t *testing.T) {
	for name, copies := range map[string]int{"alone": 1, "of three": 3} {
		t.Run(name, func(t *testing.T) {
			dir := smallDisk(t)
			told := make(lines, 10_000)
			says := func(text string) func() bool {
				return func() bool {
					for len(told) > 0 {
						if strings.Contains(<-told, text) {
							return true
						}
					}
					return false
				}
			}
			at := openReplicas(t, copies, filepath.Join(dir, "inbox"), slog.New(slog.NewTextHandler(told, nil)))[0]
			js, err := jetstream.New(conn(t, at.Store))
			if err != nil {
				t.Fatal(err)
			}
			until(t, "there is a stream", func() bool {
				_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: copies, MaxBytes: 16 << 20})
				return err == nil
			})
			write := func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, err := js.Publish(ctx, "s", make([]byte, 64<<10))
				return err == nil
			}
			until(t, "a message is stored", write)

			ballast := filepath.Join(dir, "ballast")
			if err := os.WriteFile(ballast, make([]byte, 1<<30), 0o600); err == nil {
				t.Fatal("the disk is not full")
			}
			full := says("replica is offline because its disk is full")
			until(t, "this node says that its disk is full", func() bool { write(); return full() })
			if err := os.Remove(ballast); err != nil {
				t.Fatal(err)
			}
			until(t, "this node says that it goes on", says("replica of the store is online again"))
			until(t, "a message is stored", write)
			until(t, "this node has all of them", func() bool {
				s, err := js.Stream(t.Context(), "S")
				if err != nil {
					return false
				}
				i := s.CachedInfo()
				return i.State.NumDeleted == 0 && (i.Cluster == nil || !slices.ContainsFunc(i.Cluster.Replicas, func(r *jetstream.PeerInfo) bool { return !r.Current }))
			})
		})
	}
}

func smallDisk(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=80m"); err != nil {
		t.Skip("a file system of its own cannot be mounted here: ", err)
	}
	t.Cleanup(func() { // engines are closed by then
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

var until = testwait.For(patience).Every(10 * time.Millisecond).Until
