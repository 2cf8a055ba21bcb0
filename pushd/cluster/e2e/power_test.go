//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestPowerCut has file systems forget all that is not on their devices, while nodes store messages on
// them. None that was answered may be missing with --inbox-sync 0s, the default.
func TestPowerCut(t *testing.T) {
	for _, c := range []struct {
		cut, of int
		sync    string
	}{{1, 1, "default"}, {1, 1, "1s"}, {1, 3, "default"}, {1, 3, "1s"}, {3, 3, "default"}, {3, 3, "1s"}} {
		t.Run(fmt.Sprint(c.cut, " of ", c.of, " with ", c.sync), func(t *testing.T) {
			if c.of > 1 && c.sync == "1s" && os.Getenv("E2E_NEMESIS") == "" {
				t.Skip("only with E2E_NEMESIS: the copies may never agree again, as docs/reference/store.md says")
			}
			f := startFleetOn(t, c.of, func(n *node) {
				if c.sync != "default" {
					n.args = append(n.args, "--inbox-sync", c.sync)
				}
				if err := n.sh("truncate -s 400M $0.img; mkfs.ext4 -q $0.img; mount -o loop $0.img $0"); err != nil {
					t.Skip("no ext4 on a loop device: ", err)
				}
				t.Cleanup(func() { _ = unix.Unmount(n.state, unix.MNT_DETACH) })
			}, "--inbox", fmt.Sprint(c.of), "--knob", "inbox.bytes_max=64MB")
			api, answered, last := f.nodes[0].api, []time.Time{}, uint64(0)
			for end := time.Now().Add(2900 * time.Millisecond); time.Now().Before(end) || len(answered) == 0; {
				if r, err := api.Send(t.Context(), pushdapi.Send{User: userName(len(answered)), Class: "stored", Data: []byte("1")}); err == nil && r.Stored == 1 {
					answered, last = append(answered, time.Now()), r.Seq
				}
			}
			f.blackout(t, f.nodes[:c.cut])
			if c.of == 1 {
				if r, err := api.Send(t.Context(), pushdapi.Send{User: "nobody", Class: "stored", Data: []byte("1")}); err != nil || r.Seq <= last {
					t.Errorf("the next message behind %d: %+v, %v", last, r, err)
				}
			}
			var all *pushdapi.Inboxes
			testlan.Eventually(t, "the store is surveyed", func() bool {
				var err error
				all, err = api.Inbox(t.Context(), 100_000)
				if err == nil && c.sync != "1s" && all.Users <= int64(len(answered)) { // "nobody" is one more
					t.Logf("a copy has %d of %d: it may be catching up", all.Users-1, len(answered))
					return false
				}
				return err == nil
			})
			kept, lost, span := map[string]bool{}, 0, time.Duration(0)
			for _, row := range all.Top {
				kept[row.User] = true
			}
			for i, at := range answered {
				if !kept[userName(i)] {
					lost, span = lost+1, max(span, answered[len(answered)-1].Sub(at))
				}
			}
			if t.Logf("%d of %d are lost: those of the last %s", lost, len(answered), span.Round(time.Millisecond)); lost > 0 && c.sync != "1s" {
				t.Fail()
			}
		})
	}
}

// blackout cuts the power of nodes at once, and starts them again.
func (f *fleet) blackout(t *testing.T, nodes []*node) {
	for _, n := range nodes {
		n.proc.Pause()
	}
	for _, n := range nodes {
		cutPower(t, n.state)
		n.proc.Kill()
	}
	for _, n := range nodes {
		if err := n.sh("umount $0; mount -o loop $0.img $0; echo before >$0/inbox/boot_id"); err != nil {
			t.Fatal(err)
		}
		n.run()
	}
	f.healthy()
}

// sh runs a script with the node's folder as $0.
func (n *node) sh(script string) error {
	if out, err := exec.Command("sh", "-ec", script, n.state).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func cutPower(t *testing.T, disk string) {
	const shutdown, noFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	dir, err := os.Open(disk)
	if err == nil {
		err = errors.Join(unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, noFlush), dir.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}
