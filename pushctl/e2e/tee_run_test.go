//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// command is a pushctl under way.
type command struct {
	*testprogram.Process
	out, err testprogram.Log
	state    string // folder of its journals
	tmp      string // folder of its temporary shadows
}

// begin starts pushctl, which sees nothing of this machine's configuration. It
// is killed with the test.
func begin(t *testing.T, args ...string) *command {
	t.Helper()
	c := &command{state: t.TempDir(), tmp: testprogram.ShortDir(t)}
	cmd := exec.Command(filepath.Join(bin, "pushctl"), args...)
	cmd.Env = append(os.Environ(), "HOME=/nonexistent", "XDG_CONFIG_HOME=/nonexistent", "XDG_STATE_HOME="+c.state, "TMPDIR="+c.tmp, "PUSHCTL_NODE=", "NO_COLOR=1")
	cmd.Stdout, cmd.Stderr = &c.out, &c.err
	c.Process = testprogram.Run(t, cmd)
	return c
}

// wait returns the exit code; of what was killed it is -1.
func (c *command) wait(t *testing.T, most time.Duration) int {
	t.Helper()
	if !c.EndsWithin(most) {
		t.Fatalf("pushctl %v does not end:\n%s%s", c.Cmd.Args[1:], c.out.String(), c.err.String())
	}
	return c.Cmd.ProcessState.ExitCode()
}

// report is what an experiment found, as far as tests look at it.
type report struct {
	Result, Why string
	Rollout     string
	Begin, End  time.Time
	From, To    struct{ Name, Version string }
	Trials      []struct {
		Verdict struct {
			Effects  []effect
			TradeOff bool `json:"trade_off"`
		}
	}
	Tap      *pushdapi.Tap
	Driver   *books
	Beside   *books `json:"driver_control"`
	Stopped  *struct{ Reason, Detail string }
	Notes    []string
	Settings struct{ Method string }
}

type effect struct {
	Metric struct {
		Name  string
		Watch bool
	}
	Result, Why            string
	Change, Low, High, P   float64
	Control, Treatment     float64
	Production, Detectable float64
	Windows                int
}

// books are those of a driver.
type books struct {
	Read, Replayed, Pending  map[string]uint64
	Dropped                  map[string]map[string]uint64
	Open, Joined, Torn, Lost int64
	Frames                   uint64
	Late                     float64 `json:"late_p99_seconds"`
}

// exact holds books to what they promise.
func (b *books) exact(t *testing.T) {
	t.Helper()
	if b == nil {
		t.Fatal("no books")
	}
	for kind, read := range b.Read {
		if got := b.Replayed[kind] + b.Pending[kind] + sum(b.Dropped[kind]); got != read {
			t.Errorf("%s: read %d, replayed %d, dropped %v, pending %d", kind, read, b.Replayed[kind], b.Dropped[kind], b.Pending[kind])
		}
	}
}

// effect is the judgement of one metric.
func (r *report) effect(t *testing.T, metric string) effect {
	t.Helper()
	for _, trial := range r.Trials {
		for _, e := range trial.Verdict.Effects {
			if e.Metric.Name == metric {
				return e
			}
		}
	}
	t.Fatalf("%s is not judged", metric)
	return effect{}
}

// tries runs an experiment on shadows that are fed with the traffic of a node,
// and holds its exit code, its files and its books to what they promise.
func tries(t *testing.T, from, to, control *node, takes time.Duration) *report {
	t.Helper()
	page := filepath.Join(t.TempDir(), "tee.html")
	c := begin(t, "tee", "run", "--from", from.admin, "--to", to.admin, "--control", control.admin, "--sample", "100%",
		"--for", takes.String(), "--report", page, "-o", "json",
		// Others use this machine too: what they do to it is not what is tested.
		"--allow", "cpu", "--allow", "p99", "--allow", "drops", "--allow", "driver")
	code := c.wait(t, takes+2*patience)
	var r report
	if err := json.Unmarshal([]byte(c.out.String()), &r); err != nil {
		t.Fatalf("exit %d, %v in\n%s%s", code, err, c.out.String(), c.err.String())
	}
	if want, known := map[string]int{"pass": 0, "fail": 1, "inconclusive": 3}[r.Result]; !known || code != want || r.Stopped != nil {
		t.Fatalf("result %q (%s) with exit %d, stopped %+v\ntap %+v\ndriver %+v\nand beside %+v\n%s", r.Result, r.Why, code, r.Stopped, r.Tap, r.Driver, r.Beside, c.err.String())
	}
	r.Driver.exact(t)
	r.Beside.exact(t)
	for _, name := range []string{page, page[:len(page)-len("html")] + "json"} {
		if info, err := os.Stat(name); err != nil || info.Size() < 1000 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if left, err := filepath.Glob(filepath.Join(c.state, "pushctl", "*")); err != nil || len(left) > 0 {
		t.Errorf("a journal is left: %v, %v", left, err)
	}
	t.Logf("%s: %s", r.Result, r.Why)
	for _, e := range r.Trials[0].Verdict.Effects {
		t.Logf("%-18s %10.3g and %10.3g: %+.3f (%+.3f to %+.3f), p %.2g, %d windows: %s", e.Metric.Name, e.Control, e.Treatment, e.Change, e.Low, e.High, e.P, e.Windows, e.Result)
	}
	return &r
}

// Production and control run the last release, and the shadow runs this build.
func TestTeeOldAndNew(t *testing.T) {
	t.Parallel()
	old := filepath.Join(testrelease.Programs(t, testrelease.Latest), "pushd")
	// A file of its own: processes that share one keep it warm in the caches of
	// the machine for each other.
	own := filepath.Join(t.TempDir(), "pushd")
	if b, err := os.ReadFile(old); err != nil || os.WriteFile(own, b, 0o755) != nil {
		t.Fatal("no copy of the program: ", err)
	}
	from := production(t, nodeOptions{pushd: own})
	from.crowd(t, "u-", 100, "fast", "ws,sse=20%")
	from.tell(t, 200, tells{"u-", 100, 500})
	control, to := shadow(t, nodeOptions{pushd: old, name: "control"}), shadow(t, nodeOptions{})
	r := tries(t, from, to, control, 20*time.Second)
	if d := r.Driver; d.Joined != 100 || d.Frames == 0 || r.Beside.Joined != 100 || r.Beside.Frames == 0 {
		t.Errorf("driven: %+v and %+v", d, r.Beside)
	}
	if cpu := r.effect(t, "cpu_per_message"); cpu.Windows < 2 || !(cpu.Control > 0 && cpu.Treatment > 0) {
		t.Errorf("cpu per message was not compared: %+v", cpu)
	}
	if r.From.Version == "" || r.To.Version == "" {
		t.Errorf("versions %q and %q", r.From.Version, r.To.Version)
	}
}
