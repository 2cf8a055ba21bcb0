//go:build e2e

package e2e

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// node is a pushd that runs as a program.
type node struct {
	API    *pushdapi.Client
	pid    int
	admin  string // path of its socket
	client netip.AddrPort
	log    *testprogram.Log
	alone  bool // in a network of its own
}

// nodeOptions say how a node is started.
type nodeOptions struct {
	pushd  string   // path; "" is the built one
	before []string // a command that runs it, such as nice
	alone  bool     // in a network of its own; before is from ownNetwork
	plant  string   // trouble
	knobs  []string // NAME=VALUE
	port   string   // of clients; "" is the kernel's choice
	name   string   // of the node; "" is e2e
	keeper string   // its address; "" is off
	flags  []string // further ones
}

// startNode runs a node until the test ends and returns when it answers.
func startNode(t *testing.T, o nodeOptions) *node {
	t.Helper()
	dir := testprogram.ShortDir(t)
	if o.pushd == "" {
		o.pushd = filepath.Join(bin, "pushd")
	}
	if o.port == "" {
		o.port = "0"
	}
	if o.name == "" {
		o.name = "e2e"
	}
	n := &node{admin: filepath.Join(dir, "admin.sock"), alone: o.alone}
	args := append(o.before, o.pushd, "--listen", "127.0.0.1:"+o.port, "--private", "127.0.0.1:0", "--admin-socket", n.admin, "--state-dir", dir,
		"--node-name", o.name, "--log-format", "json", "--keeper", cmp.Or(o.keeper, "off"), "--knob", "drain.window=0s",
		"--knob", "publish.inbox_wait=30s") // loops may be slow, and what is delivered is counted
	args = append(args, o.flags...)
	for _, k := range o.knobs {
		args = append(args, "--knob", k)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "PUSHD_CONFIG=/dev/null", "PUSHD_PLANT="+o.plant)
	if o.alone {
		cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET}
	}
	p := testprogram.Run(t, cmd)
	n.log = &p.Log
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the node:\n%s", n.log.String())
		}
	})
	n.API = pushdapi.New(n.admin, pushdapi.Options{Timeout: patience})
	t.Cleanup(n.API.Close)
	eventually(t, "the node serves", func() bool {
		if !p.Running() {
			t.Fatalf("pushd ended at once:\n%s", n.log.String())
		}
		n.client = clientAddress(n.log)
		return n.client.IsValid()
	})
	eventually(t, "the node answers", func() bool {
		v, err := n.API.Version(t.Context())
		if err != nil {
			return false
		}
		n.pid = v.Place.PID // behind the command that ran it
		return true
	})
	return n
}

// clientAddress is the address of clients that the node names once it serves.
func clientAddress(l *testprogram.Log) netip.AddrPort {
	for line := range strings.Lines(l.String()) {
		var s struct{ Clients []string }
		if json.Unmarshal([]byte(line), &s) == nil && len(s.Clients) > 0 {
			return netip.MustParseAddrPort(s.Clients[0])
		}
	}
	return netip.AddrPort{}
}

var eventually = testwait.For(patience).Every(20 * time.Millisecond).Until

var happens = testwait.For(patience).Every(20 * time.Millisecond).Reached

// pushctl runs pushctl, which sees nothing of this machine's configuration, to
// its end and returns both streams and the exit code.
func pushctl(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "pushctl"), args...)
	cmd.Env = append(os.Environ(), "HOME=/nonexistent", "XDG_CONFIG_HOME=/nonexistent", "PUSHCTL_NODE=", "NO_COLOR=1")
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else if err != nil {
		t.Fatal(err)
	}
	return out.String(), errs.String(), code
}
