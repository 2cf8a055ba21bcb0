//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// drive is an ext4 on a file, mounted at dir. What is not synced is not in the
// file: a copy of it is what a power failure would leave.
type drive struct {
	t      testing.TB
	dir    string
	image  string
	copies int
}

// driveBytes has room for the log of a long run. The image takes what was written.
const driveBytes = 8 << 30

func newDrive(t testing.TB, dir string) *drive {
	t.Helper()
	if why := noDrives(t); why != "" {
		t.Skip(why)
	}
	d := &drive{t: t, dir: dir, image: filepath.Join(testlan.ShortDir(t), "image")}
	if err := os.WriteFile(d.image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(d.image, driveBytes); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=1", d.image).CombinedOutput(); err != nil {
		t.Fatalf("mkfs.ext4: %v: %s", err, out)
	}
	d.mount()
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return d
}

// mount keeps ext4 from writing its journal but when somebody syncs: it must not
// change in the midst of a copy.
func (d *drive) mount() {
	d.t.Helper()
	if out, err := exec.Command("mount", "-o", "loop,commit=600", d.image, d.dir).CombinedOutput(); err != nil {
		d.t.Fatalf("mount: %v: %s", err, out)
	}
}

// noDrives says why there are no disks on files here, "" if there are.
func noDrives(t testing.TB) string {
	for _, tool := range []string{"mkfs.ext4", "mount", "strace"} {
		if _, err := exec.LookPath(tool); err != nil {
			return tool + " is not installed; scripts/test-deps.sh does it"
		}
	}
	image := filepath.Join(testlan.ShortDir(t), "image")
	script := `truncate -s 8M "$0" && mkfs.ext4 -q -F "$0" && mkdir "$0.d" && mount -o loop "$0" "$0.d" && umount "$0.d"`
	if out, err := exec.Command("sh", "-c", script, image).CombinedOutput(); err != nil {
		return fmt.Sprintf("no disk on a file here: %v: %s", err, out)
	}
	return ""
}

// fail leaves of a member what a failure of power would, and ends it.
func (d *drive) fail(p *testlan.Process) {
	d.t.Helper()
	p.Pause()
	testlan.Eventually(d.t, p.Host+" stands still", p.Stands)
	image := d.freeze()
	p.Kill()
	d.replace(image)
}

// freeze copies what is durable now. Nothing may write meanwhile.
func (d *drive) freeze() (image string) {
	d.t.Helper()
	d.copies++
	image = fmt.Sprintf("%s.%d", d.image, d.copies)
	if out, err := exec.Command("cp", "--sparse=always", d.image, image).CombinedOutput(); err != nil {
		d.t.Fatalf("cp: %v: %s", err, out)
	}
	return image
}

// replace puts another image in the drive's place. All processes that were
// started since it was mounted must have ended: ip gives each its own mounts.
func (d *drive) replace(image string) {
	d.t.Helper()
	testlan.Eventually(d.t, "the drive is let go", func() bool { return syscall.Unmount(d.dir, 0) == nil })
	if err := os.Remove(d.image); err != nil {
		d.t.Fatal(err)
	}
	d.image = image
	d.mount()
}

// stoppedAt runs a command on a host under strace, which stops all of it when
// one of its threads enters its nth sync.
func stoppedAt(t testing.TB, host string, n int, command ...string) *testlan.Process {
	t.Helper()
	p := testlan.Launch(t, host, append(strace(n, ""), command...)...)
	p.Traced = true
	return p
}

// strace is the command that stops a process at its nth sync of a path, "" for
// any.
func strace(n int, path string) []string {
	out := []string{"strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e",
		fmt.Sprintf("inject=fsync,fdatasync:signal=SIGSTOP:when=%d", n)}
	if path != "" {
		out = append(out, "-P", path)
	}
	return out
}

// stopAt does it to a process that runs already. The tracer ends with it.
func stopAt(t testing.TB, p *testlan.Process, n int, path string) (tracer *testlan.Process) {
	t.Helper()
	return testlan.Launch(t, p.Host, append(strace(n, path), "-p", strconv.Itoa(p.PID()))...)
}

// TestPowerOfAKeeperFails lets the power fail when a thread of a keeper enters
// its first sync, its second and so on: of a start, and then of a keeper in
// which values are set and snapshots taken. Each time it starts again from what
// was on the disk, and everything that was acknowledged is there: log,
// snapshots, terms and identity go through this.
func TestPowerOfAKeeperFails(t *testing.T) {
	const ofStart, ofWork = 8, 12
	k := newKeepers(t, testlan.New(t), 1)
	m := k.all[0]
	d := newDrive(t, filepath.Join(m.dir, "state"))
	schema, knobs := linearSchema()
	startFakeNode(t, m.local, "scribe", schema)
	w := &pairWriter{k: k, knobs: [2]string{knobs[0], knobs[1]}}
	missed := 0
	fail := func(n int, tracer *testlan.Process) {
		if !w.until(m.proc.Stands) {
			missed++ // no thread synced so often
			if pid := m.proc.PID(); pid > 0 {
				_ = syscall.Kill(pid, syscall.SIGSTOP)
			}
			testlan.Eventually(t, "the keeper stands still", m.proc.Stands)
		}
		image := d.freeze()
		m.proc.Kill()
		if tracer != nil {
			<-tracer.Ended
		}
		d.replace(image)
		k.run(0)
		k.leader()
		w.check(t, n)
	}
	for n := 1; n <= ofStart; n++ {
		m.proc = stoppedAt(t, m.id, n, append([]string{testlan.Program("keeper")}, m.args...)...)
		fail(n, nil)
		m.proc.Kill()
	}
	k.run(0)
	k.leader()
	declared(t, m.local, knobs)
	for n := 1; n <= ofWork; n++ {
		tracer := stopAt(t, m.proc, n, "")
		testlan.Eventually(t, "the keeper is traced", func() bool { return isTraced(m.proc) })
		fail(n, tracer)
	}
	t.Logf("%d changes and %d snapshots were acknowledged; %d of %d failures of power did not come at a sync", w.acked, w.snapshots, missed, ofStart+ofWork)
	if w.acked == 0 || w.snapshots == 0 || missed > ofWork/2 {
		t.Error("that proves too little")
	}
}

// pairWriter sets two knobs to the same value in one transaction.
type pairWriter struct {
	k         *keepers
	knobs     [2]string
	value     int    // last tried
	revision  uint64 // last acknowledged
	acked     int
	snapshots int
}

// until writes until f is true, or for a while in which much was written, and
// tells which.
func (w *pairWriter) until(f func() bool) bool {
	c := keeperapi.NewClient([]string{w.k.all[0].socket}, keeperapi.ClientOptions{Timeout: 500 * time.Millisecond})
	defer c.Close()
	acked := w.acked
	for began := time.Now(); time.Since(began) < 4*time.Second || w.acked < acked+300 && time.Since(began) < testlan.Patience; {
		if f() {
			return true
		}
		if testlan.Stopped(w.k.all[0].proc.PID()) { // nobody would answer
			continue
		}
		w.value++
		r := set(keeperapi.Fleet, w.knobs[0], strconv.Itoa(w.value), w.knobs[1], strconv.Itoa(w.value))
		r.WaitMS = 0
		if a, err := c.Txn(w.k.t.Context(), r); err == nil {
			w.revision = a.Revision
			w.acked++
		}
		if w.value%7 == 0 && c.Snapshot(w.k.t.Context()) == nil {
			w.snapshots++
		}
	}
	return f()
}

// check looks for what was acknowledged last, and for half a transaction.
func (w *pairWriter) check(t *testing.T, n int) {
	t.Helper()
	var last [2]keeperapi.KnobInfo
	for i, name := range w.knobs {
		testlan.Eventually(t, "the keeper answers", func() bool {
			info, err := w.k.all[0].local.Knob(t.Context(), name, keeperapi.Read{})
			if w.revision == 0 && code(err) == keeperapi.CodeUnknownKnob { // the node that declares it has not come yet
				return true
			}
			if err == nil {
				last[i] = *info
			}
			return err == nil
		})
	}
	if last[0].Last < w.revision || last[0].Last != last[1].Last {
		t.Fatalf("power failed at sync %d: r%d and r%d are there, r%d was acknowledged", n, last[0].Last, last[1].Last, w.revision)
	}
	if w.revision > 0 && last[0].Values[0].Value.Value != last[1].Values[0].Value.Value {
		t.Fatalf("power failed at sync %d: half a transaction is there: %+v", n, last)
	}
}

// TestPowerOfANodeFails lets the power of a node fail at the sync of the file in
// which it writes down a new value, and at that of the folder. It comes back, with no keeper to ask, on the value
// that it had lived with: never on the default, or on a damaged file.
func TestPowerOfANodeFails(t *testing.T) {
	k := startKeepers(t, testlan.New(t), 1)
	c := k.client(testlan.Patience)
	n := newNode(t, k, "n1")
	d := newDrive(t, n.dir)
	n.run()
	follow(t, c, 1)
	must(t, c, set(keeperapi.Fleet, knobQueue, "512"))
	settled(t, n)
	n.proc.Term(t)
	base := d.freeze()
	for i, path := range []string{filepath.Join(n.dir, "knobs.json.new"), n.dir} {
		d.replace(cloned(t, base, i))
		n.run()
		follow(t, c, 1)
		tracer := stopAt(t, n.proc, 1, path)
		testlan.Eventually(t, "the node is traced", func() bool { return isTraced(n.proc) })
		value, at := 1000*(i+1), time.Now()
		turn := func() { // a thread that the tracer had not reached yet went through
			value, at = value+1, time.Now()
			r := set(keeperapi.Fleet, knobQueue, strconv.Itoa(value))
			r.WaitMS = 0
			must(t, c, r)
		}
		turn()
		testlan.Eventually(t, "the node stands still at the sync of "+path, func() bool {
			if time.Since(at) > 10*time.Second {
				turn()
			}
			return n.proc.Stands()
		})
		image := d.freeze()
		n.proc.Kill()
		<-tracer.Ended
		d.replace(image)
		k.lan.Unplug(n.id)
		n.run()
		testlan.Eventually(t, "the node serves", func() bool { return n.state() != nil })
		if v := n.knob(knobQueue); v == nil || v.Value != "512" || n.proc.Logged("cannot use a file of last known good values") {
			t.Errorf("power failed at the sync of %s: the node holds %+v:\n%s", path, v, n.proc.Tail(20))
		}
		n.proc.Kill()
		k.lan.Plug(n.id)
		must(t, c, set(keeperapi.Fleet, knobQueue, "512"))
	}
}

// cloned is a copy of an image.
func cloned(t testing.TB, image string, n int) string {
	t.Helper()
	out := fmt.Sprintf("%s-%d", image, n)
	if text, err := exec.Command("cp", "--sparse=always", image, out).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, text)
	}
	return out
}

// isTraced tells whether a tracer holds all threads of the process.
func isTraced(p *testlan.Process) bool {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.PID()))
	if err != nil || len(threads) == 0 {
		return false
	}
	for _, name := range threads {
		text, err := os.ReadFile(name)
		if err == nil && !strings.Contains(string(text), "TracerPid:") || strings.Contains(string(text), "TracerPid:\t0\n") {
			return false
		}
	}
	return true
}
