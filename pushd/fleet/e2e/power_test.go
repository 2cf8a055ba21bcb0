package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testlan"
)

// TestPowerCut has a file system forget all that is not on its device, while a node stores
// messages on it. With --inbox-sync 0s none that was answered may be missing.
func TestPowerCut(t *testing.T) {
	for _, sync := range []string{"0s", "1s"} {
		t.Run(sync, func(t *testing.T) {
			home := testlan.ShortDir(t)
			disk, socket := home+"/disk", home+"/sock"
			sh := func(script string) error {
				if out, err := exec.Command("sh", "-ec", "cd $0; "+script, home).CombinedOutput(); err != nil {
					return fmt.Errorf("%w: %s", err, out)
				}
				return nil
			}
			if err := sh("truncate -s 400M image; mkfs.ext4 -q image; mkdir disk; mount -o loop image disk"); err != nil {
				t.Skip("no ext4 on a loop device: ", err)
			}
			t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
			testlan.New(t).Host("n")
			n := &node{t: t, id: "n", api: pushdapi.New(socket, pushdapi.Options{Timeout: testlan.Patience}),
				args: []string{"--keeper", "off", "--inbox", "1", "--inbox-sync", sync, "--state-dir", disk, "--admin-socket", socket}}
			t.Cleanup(n.end)
			store := func(user string) bool {
				r, err := n.api.Send(t.Context(), pushdapi.Send{User: user, Class: "stored", Data: []byte("1")})
				return err == nil && r.Stored == 1
			}
			start := func() {
				n.run()
				testlan.Eventually(t, "it stores", func() bool { return store("nobody") })
			}
			start()
			var answered []time.Time
			for end := time.Now().Add(2900 * time.Millisecond); time.Now().Before(end) && store(userName(len(answered))); {
				answered = append(answered, time.Now())
			}
			cutPower(t, disk)
			n.proc.Kill()
			if err := sh("umount disk; mount -o loop image disk"); err != nil {
				t.Fatal(err)
			}
			start()
			lost, span := 0, time.Duration(0)
			for i, at := range answered {
				if h, err := n.api.Messages(t.Context(), userName(i)); err != nil {
					t.Fatal(err)
				} else if len(h.Messages) == 0 {
					lost, span = lost+1, max(span, answered[len(answered)-1].Sub(at))
				}
			}
			if t.Logf("%d of %d are lost: those of the last %s", lost, len(answered), span.Round(time.Millisecond)); sync == "0s" && lost > 0 || len(answered) == 0 {
				t.Fail()
			}
		})
	}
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
