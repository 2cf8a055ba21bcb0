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
	needStrace(t)
	const users, writes = 100, 1500
	n := testprogram.Start(t, bin, "", "--inbox", "1", "--inbox-sync", "0s", "--knob", "inbox.messages_max=1", "--knob", "inbox.bytes_max=4MiB")
	write := func(count int) {
		for i := range count {
			n.Store(fmt.Sprintf(`"user":"u%d"`, i%users), fmt.Sprint(count, "-", i), `"`+strings.Repeat("x", 4000)+`"`)
		}
	}
	write(2 * users)
	n.Store(`"user":"quiet"`, "waits", "1")
	syncs := countSyncs(t, n, func() { write(writes) })
	if syncs < writes || syncs > writes*11/10 {
		t.Errorf("%d writes took %d syncs of the log, want one each, and a few for all deletions", writes, syncs)
	}
	expectMessages(n, "user=quiet", "waits", "waits") // the writes exceed the store, so the surplus was deleted
}

func TestStoreSyncsByDefaultAndSharesItsSyncs(t *testing.T) {
	t.Parallel()
	needStrace(t)
	const single, together = 50, 2000
	n := testprogram.Start(t, bin, "", "--inbox", "1", "--knob", "inbox.timeout=30s") // strace slows the node down
	n.Store(`"user":"ann"`, "opens", "1")
	syncs := countSyncs(t, n, func() {
		for i := range single {
			n.Store(`"user":"ann"`, fmt.Sprint(i), "1")
		}
	})
	if syncs < single {
		t.Errorf("%d writes, one after the other, took %d syncs", single, syncs)
	}
	users := make([]string, together)
	for i := range users {
		users[i] = fmt.Sprintf(`"u%d"`, i)
	}
	syncs = countSyncs(t, n, func() {
		if got := n.Call("POST", "/v1/send", `{"users":[`+strings.Join(users, ",")+`],"class":"stored","data":1}`); !strings.Contains(got, fmt.Sprint(`"stored":`, together)) {
			t.Errorf("the response is %s", got)
		}
	})
	if syncs == 0 || syncs > together/4 {
		t.Errorf("%d concurrent writes took %d syncs", together, syncs)
	}
}

func needStrace(t *testing.T) {
	if _, err := exec.LookPath("strace"); err != nil || os.Geteuid() != 0 {
		t.Skip("needs strace, and root")
	}
}

// countSyncs returns how often a node syncs its log of messages during a call.
func countSyncs(t *testing.T, n *testprogram.Node, during func()) int {
	v, _ := versionOf(n)
	calls := filepath.Join(t.TempDir(), "calls")
	strace := testprogram.Run(t, exec.Command("strace", "-f", "-y", "-e", "trace=fsync,fdatasync", "-o", calls, "-p", fmt.Sprint(v.Place.PID)))
	n.Eventually("strace to attach", func() bool { return strace.Log.Find("attached") != "" })
	during()
	_ = strace.Cmd.Process.Signal(syscall.SIGTERM)
	<-strace.Ended
	text, _ := os.ReadFile(calls)
	return len(regexp.MustCompile(`/PUSH/msgs/\d+\.blk>`).FindAll(text, -1))
}
