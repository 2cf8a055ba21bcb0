//go:build integration

package probe

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestPIDInContainer finds a process in a namespace of its own.
func TestPIDInContainer(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a namespace of processes needs root")
	}
	c := exec.Command("unshare", "--pid", "--fork", "--kill-child", "sh", "-c", "echo up; read x")
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Skipf("unshare: %v", err)
	}
	t.Cleanup(func() { in.Close(); c.Wait() })
	await(t, out, "up")
	b, err := os.ReadFile("/proc/" + strconv.Itoa(c.Process.Pid) + "/task/" + strconv.Itoa(c.Process.Pid) + "/children")
	if err != nil {
		t.Skip(err)
	}
	child, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Stat("/proc/"+strconv.Itoa(child)+"/ns/pid", &st); err != nil {
		t.Fatal(err)
	}
	if got, err := PIDIn(st.Ino, 1); got != child || err != nil {
		t.Errorf("%d, %v, want %d", got, err, child)
	}
}
