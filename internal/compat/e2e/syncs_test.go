//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
)

// In release 0.6.0, a write to a full inbox cost one sync, including the deletion.
func TestDeletionsShareTheirSyncs(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("strace"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs strace, and root")
	}
	const users, writes = 100, 1500
	n := testprogram.Start(t, bin, "", "--inbox", "1", "--inbox-sync", "0s", "--knob", "inbox.messages_max=1", "--knob", "inbox.bytes_max=4MiB")
	write := func(count int) {
		for i := range count {
			n.Store(fmt.Sprintf(`"user":"u%d"`, i%users), fmt.Sprint(count, "-", i), `"`+strings.Repeat("x", 4000)+`"`)
		}
	}
	write(2 * users)
	n.Store(`"user":"quiet"`, "waits", "1")
	v, _ := versionOf(n)
	calls := filepath.Join(t.TempDir(), "calls")
	strace := testprogram.Run(t, exec.Command("strace", "-f", "-y", "-e", "trace=fsync,fdatasync", "-o", calls, "-p", fmt.Sprint(v.Place.PID)))
	n.Eventually("strace to attach", func() bool { return strace.Log.Find("attached") != "" })
	write(writes)
	_ = strace.Cmd.Process.Signal(syscall.SIGTERM)
	<-strace.Ended

	text, _ := os.ReadFile(calls)
	syncs := len(regexp.MustCompile(`/PUSH/msgs/\d+\.blk>`).FindAll(text, -1))
	if syncs < writes || syncs > writes*11/10 {
		t.Errorf("%d writes took %d syncs of the log, want one each, and a few for all deletions", writes, syncs)
	}
	expectMessages(n, "user=quiet", "waits", "waits") // the writes exceed the store, so the surplus was deleted
}
