//go:build e2e

package e2e

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	probes "github.com/pushfleet/pushfleet/pushctl/probe"
)

// startProbeService does the work of pushctl-probe.socket, with the unit's capabilities. It returns the socket's path.
func startProbeService(t *testing.T) string {
	t.Helper()
	unit, err := os.ReadFile("../../systemd/units/pushctl-probe@.service")
	if err != nil {
		t.Fatal(err)
	}
	listed := regexp.MustCompile(`CapabilityBoundingSet=(.*)`).FindStringSubmatch(string(unit))[1]
	capabilities := "-all" + strings.ToLower(strings.ReplaceAll(" "+listed, " CAP_", ",+"))
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(testprogram.ShortDir(t), "probe.sock")})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			conn, err := l.AcceptUnix()
			if err != nil {
				return
			}
			file, _ := conn.File() // without it, the probe fails
			conn.Close()
			cmd := exec.Command("setpriv", "--bounding-set", capabilities, filepath.Join(bin, "pushctl"), "probe", "serve")
			cmd.Stdin = file
			running.Go(func() {
				defer file.Close()
				out, err := cmd.CombinedOutput()
				t.Logf("probe service: %v: %s", err, out)
			})
		}
	})
	return l.Addr().String()
}

// systemd/e2e tests the probes that work in a container.
func TestKernelProbesThroughTheService(t *testing.T) {
	t.Parallel()
	if out, _, code := pushctl(t, "probe", "check"); code != 0 {
		t.Skipf("this host allows no probes:\n%s", out)
	}
	n := startNode(t, nodeOptions{flags: []string{"--probe-socket", startProbeService(t)}})
	remote := probes.Remote{Node: n.API}
	o := probes.Options{Duration: 100 * time.Millisecond}
	cpu, err := remote.CPU(t.Context(), probes.CPUOptions{Options: o, Hertz: 99})
	if err != nil || cpu.PID != n.pid {
		t.Errorf("cpu: %+v, %v", cpu, err)
	}
	locks, err := remote.Locks(t.Context(), probes.LockOptions{Options: o, Go: true, Kernel: true})
	if err != nil || locks.PID != n.pid {
		t.Errorf("lock: %+v, %v", locks, err)
	}
	// The node's threads must run to relay the first frame.
	eventually(t, "the run queue probe sees the node", func() bool {
		sched, err := remote.Sched(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		return sched.All.Count > 0
	})
}
