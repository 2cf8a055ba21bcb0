//go:build integration

package smoke

import (
	"encoding/json"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

func TestUpgradeKeepsTLSClientAndStoredMessage(t *testing.T) {
	t.Parallel()
	files := tlstest.New(t).Issue(t.TempDir(), "push.test")
	trust, err := tlsfile.Client(files.CA)
	if err != nil {
		t.Fatal(err)
	}
	f := &fleet{t: t, bin: programs(t)}
	n := testprogram.Start(t, f.bin, "", "--inbox", "1", "--listen-tls", "127.0.0.1:0", "--tls-cert", files.Cert, "--tls-key", files.Key)
	f.nodes = append(f.nodes, n)

	n.Store(`"user":"bob"`, "stored-before", "1")
	alice := n.DialTLS(trust, "user=alice")
	f.publish("user", "alice", "before")
	f.expect(alice, "before")

	f.upgrade(n)

	// The old TLS connection works in both directions.
	alice.Send(`{"type":"bind","group":"news","ref":7}`)
	alice.Until(`"ref":7`)
	f.publish("group", "news", "after")
	f.expect(alice, "before", "after")
	n.Store(`"user":"bob"`, "stored-after", "2")
	f.expect(n.DialTLS(trust, "user=bob"), "stored-before", "stored-after")
}

// upgrade replaces the node's process with a new one, which runs until the test ends.
func (f *fleet) upgrade(n *testprogram.Node) {
	f.t.Helper()
	old := f.pid(n)
	f.pushctl(n, "--timeout", "1m", "upgrade")
	next := f.pid(n)
	if next == old {
		f.t.Fatalf("process %d still serves after the upgrade", old)
	}
	f.t.Cleanup(func() { syscall.Kill(next, syscall.SIGKILL) })
}

func (f *fleet) pid(n *testprogram.Node) int {
	f.t.Helper()
	var version struct{ Place struct{ PID int } }
	if err := json.Unmarshal([]byte(n.Get("/v1/version")), &version); err != nil || version.Place.PID <= 0 {
		f.t.Fatal("the node reports no process ID: ", err)
	}
	return version.Place.PID
}
