//go:build integration

package probe

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/pushctl/probe/gobin"
)

// TestHelperProbe is a probe in a process of its own, for tests that kill it or
// take rights away from it.
func TestHelperProbe(t *testing.T) {
	pid, err := strconv.Atoi(os.Getenv("PROBE_PID"))
	if err != nil {
		t.Skip("runs for other tests only")
	}
	target, err := Find(pid)
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	o := LockOptions{Go: true, By: BySite, Options: Options{Duration: time.Minute, Began: func() { fmt.Println("in place") }}}
	if os.Getenv("PROBE_BRIEFLY") != "" {
		o.Duration = time.Second
	}
	r, err := Locks(context.Background(), target, o)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Printf("saw %v, cost %v\n", r.Go.Count > 0, r.CostCPU > 0)
}

// TestProbeWithFewRights probes with the capabilities that are advised, under
// which the kernel counts no costs for us.
func TestProbeWithFewRights(t *testing.T) {
	allowed(t)
	if _, err := exec.LookPath("setpriv"); err != nil {
		t.Skip("setpriv is not installed")
	}
	path := build(t, "0")
	c := startBy(t, "setpriv", "--bounding-set=-all", "--inh-caps=-all", path, "lock")
	other := startBy(t, "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", path, "lock")
	probe := func(c *child, bounds string) string {
		p := exec.Command("setpriv", "--bounding-set="+bounds, "--inh-caps=-all", os.Args[0], "-test.run=^TestHelperProbe$", "-test.v")
		p.Env = append(os.Environ(), "PROBE_PID="+pid(c), "PROBE_BRIEFLY=1")
		var out bytes.Buffer
		p.Stdout, p.Stderr = &out, &out
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- p.Wait() }()       // ends with the probe
		t.Cleanup(func() { p.Process.Kill() }) // it has ended, or the test has
		for {
			select {
			case <-done:
				return out.String()
			default:
				c.work()
			}
		}
	}
	if got := probe(c, "-all,+bpf,+perfmon"); !strings.Contains(got, "saw true, cost true") {
		t.Errorf("%s", got)
	}
	if got := probe(other, "-all,+bpf,+perfmon,+sys_ptrace"); !strings.Contains(got, "saw true, cost true") {
		t.Errorf("of another user: %s", got)
	}
	if got := probe(other, "-all,+bpf,+perfmon"); !strings.Contains(got, "without CAP_SYS_PTRACE") {
		t.Errorf("of another user without CAP_SYS_PTRACE: %s", got)
	}
	if got := probe(c, "-all"); !strings.Contains(got, "CAP_BPF, CAP_PERFMON") {
		t.Errorf("without any rights: %s", got)
	}
}

// TestHelperContainer tries probes in a process whose numbers are not the host's.
func TestHelperContainer(t *testing.T) {
	if os.Getenv("PROBE_CONTAINER") == "" {
		t.Skip("runs for another test only")
	}
	_, err := Sched(t.Context(), new(Target), Options{})
	fmt.Println("sched:", err)
	_, err = Locks(t.Context(), new(Target), LockOptions{Kernel: true})
	fmt.Println("lock:", err)
}

// TestContainer wants no advice that a probe cannot follow: only lock has --go.
func TestContainer(t *testing.T) {
	c := exec.Command(os.Args[0], "-test.run=^TestHelperContainer$", "-test.v")
	c.Env = append(os.Environ(), "PROBE_CONTAINER=1")
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	out, err := c.Output()
	if errors.Is(err, fs.ErrPermission) {
		t.Skip(err)
	}
	for _, want := range []string{"pushctl runs in a container: run pushctl on the host\n", "pushctl runs in a container: run pushctl on the host; alternatively, use --go\n"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want %q", out, err, want)
		}
	}
}

func pid(c *child) string { return strconv.Itoa(c.cmd.Process.Pid) }

// await reads until a line holds the words.
func await(t *testing.T, r io.Reader, words string) {
	t.Helper()
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if strings.Contains(lines.Text(), words) {
			return
		}
	}
	t.Fatalf("the probe never said %q", words)
}

// entryCode reads the living code at the entry of a function.
func entryCode(t *testing.T, target *Target, s gobin.Site) string {
	t.Helper()
	code, err := target.codeAt(s.Entry)
	if err != nil {
		t.Fatal(err)
	}
	return string(code)
}
