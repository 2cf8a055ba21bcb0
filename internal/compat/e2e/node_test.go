package e2e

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
)

// patience bounds every wait; machines are busy.
const patience = time.Minute

// node is a running pushd with a keeper inside.
type node struct {
	t      *testing.T
	dir    string      // sockets and log
	client http.Client // of the admin socket
}

// start runs pushd of a folder of programs until the test ends.
func start(t *testing.T, programs, state string, flags ...string) *node {
	t.Helper()
	dir, err := os.MkdirTemp("", "compat") // socket paths are short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	n := &node{t: t, dir: dir}
	if state == "" {
		state = filepath.Join(dir, "state")
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(filepath.Join(programs, "pushd"), "--node-name", "gw-1", "--label", "app=shop", "--auth", "none", "--listen", "127.0.0.1:0", "--private", "127.0.0.1:0", "--admin-socket", n.socket(), "--state-dir", state,
		"--keeper-api", "127.0.0.1:0", "--keeper-raft", "127.0.0.1:0", "--knob", "drain.window=0s")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = append(os.Environ(), "PUSHD_CONFIG=/dev/null")
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("pushd: %v\n%s", err, n.log())
		}
	})
	n.client.Timeout = patience
	n.client.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", n.socket())
	}}
	n.eventually("pushd serves", func() bool {
		res, err := n.client.Get("http://node/readyz")
		if err == nil {
			res.Body.Close()
		}
		return err == nil && res.StatusCode == http.StatusOK
	})
	return n
}

func (n *node) socket() string { return filepath.Join(n.dir, "admin.sock") }

func (n *node) log() string {
	b, _ := os.ReadFile(filepath.Join(n.dir, "log"))
	return string(b)
}

func (n *node) eventually(what string, f func() bool) {
	n.t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); !f(); <-tick.C {
		if time.Now().After(end) {
			n.t.Fatalf("did not happen within %s: %s\n%s", patience, what, n.log())
		}
	}
}

// get asks the admin socket.
func (n *node) get(path string) string {
	n.t.Helper()
	res, err := n.client.Get("http://node" + path)
	if err != nil {
		n.t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		n.t.Fatalf("%s: %s %v\n%s", path, res.Status, err, body)
	}
	return string(body)
}

// ctl runs pushctl of a folder of programs against the node and its keeper.
func (n *node) ctl(programs string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(programs, "pushctl"), args...)
	cmd.Env = []string{"TZ=UTC", "HOME=" + n.dir, "PATH=" + os.Getenv("PATH"), "PUSHCTL_NODE=" + n.socket(), "PUSHCTL_KEEPER=" + filepath.Join(n.dir, "keeper.sock")}
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		n.t.Logf("pushctl %s: %v\n%s%s", strings.Join(args, " "), err, out, errs.String())
	}
	return string(out), err
}
