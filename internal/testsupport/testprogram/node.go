// Package testprogram runs the built programs on loopback, for tests that need no root.
package testprogram

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// timeout bounds every wait; machines are busy.
const timeout = time.Minute

// Node is a running pushd.
type Node struct {
	T    *testing.T
	Dir  string      // holds the sockets and the log
	HTTP http.Client // connects to the admin socket
}

// Start runs the node gw-1 with an embedded keeper, and waits until it is ready.
func Start(t *testing.T, programs, state string, flags ...string) *Node {
	t.Helper()
	defaults := []string{"--node-name", "gw-1", "--label", "app=shop", "--keeper-api", "127.0.0.1:0", "--keeper-raft", "127.0.0.1:0"}
	n := Launch(t, programs, state, append(defaults, flags...)...)
	n.WaitReady()
	return n
}

// Launch runs pushd from a folder of programs until the test ends. If state is empty, the node gets a new state directory.
func Launch(t *testing.T, programs, state string, flags ...string) *Node {
	t.Helper()
	dir := ShortDir(t)
	n := &Node{T: t, Dir: dir}
	if state == "" {
		state = filepath.Join(dir, "state")
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(filepath.Join(programs, "pushd"), "--auth", "none", "--listen", "127.0.0.1:0", "--private", "127.0.0.1:0", "--admin-socket", n.AdminSocket(), "--state-dir", state,
		"--knob", "drain.window=0s")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = append(os.Environ(), "PUSHD_CONFIG=/dev/null")
	cmd.Stderr = log
	cmd.Stdout = log
	p := Spawn(t, cmd)
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		<-p.Ended
		if !cmd.ProcessState.Success() {
			t.Errorf("pushd: %v\n%s", cmd.ProcessState, n.log())
		}
	})
	n.HTTP.Timeout = timeout
	n.HTTP.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.AdminSocket())
	}}
	return n
}

// WaitReady waits until /readyz succeeds.
func (n *Node) WaitReady() {
	n.T.Helper()
	n.Eventually("pushd serves", func() bool {
		res, err := n.HTTP.Get("http://node/readyz")
		if err == nil {
			res.Body.Close()
		}
		return err == nil && res.StatusCode == http.StatusOK
	})
}

// AdminSocket returns the path of the admin socket.
func (n *Node) AdminSocket() string { return filepath.Join(n.Dir, "admin.sock") }

func (n *Node) log() string {
	b, _ := os.ReadFile(filepath.Join(n.Dir, "log"))
	return string(b)
}

// Eventually waits until f returns true.
func (n *Node) Eventually(what string, f func() bool) {
	n.T.Helper()
	testwait.For(timeout).Every(20*time.Millisecond).Until(n.T, what, f, n.log)
}

// Get asks the admin socket.
func (n *Node) Get(path string) string {
	n.T.Helper()
	res, err := n.HTTP.Get("http://node" + path)
	if err != nil {
		n.T.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		n.T.Fatalf("%s: %s %v\n%s", path, res.Status, err, body)
	}
	return string(body)
}

// Ctl runs pushctl of a folder of programs against the node and its keeper.
func (n *Node) Ctl(programs string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(n.T.Context(), timeout)
	defer cancel()
	cmd := n.Command(ctx, programs, args...)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		n.T.Logf("pushctl %s: %v\n%s%s", strings.Join(args, " "), err, out, errs.String())
	}
	return string(out), err
}

// Command prepares pushctl like Ctl, for a command that runs in the background.
func (n *Node) Command(ctx context.Context, programs string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(programs, "pushctl"), args...)
	cmd.Env = []string{"TZ=UTC", "HOME=" + n.Dir, "PATH=" + os.Getenv("PATH"), "PUSHCTL_NODE=" + n.AdminSocket(), "PUSHCTL_KEEPER=" + filepath.Join(n.Dir, "keeper.sock")}
	return cmd
}
