package localuser

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

// The test runs itself in a user namespace, where its own ID is the overflow ID.
func TestOverflowIDIsNeverPrivileged(t *testing.T) {
	const inChild = "LOCALUSER_TEST_CHILD"
	if os.Getenv(inChild) == "" {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), inChild+"=1")
		child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER}
		out, err := child.CombinedOutput()
		if child.ProcessState == nil {
			t.Skipf("cannot create a user namespace: %v", err)
		}
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if uid, err := UID(server); err != nil || uid != os.Geteuid() || uid != overflowUID() {
		t.Fatalf("the peer is %d (%v), and this process is %d: want the overflow ID for both", uid, err, os.Geteuid())
	}
	if CheckPrivileged(server) == nil {
		t.Error("the overflow ID is privileged")
	}
}
