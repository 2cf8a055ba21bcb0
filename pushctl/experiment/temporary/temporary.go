// Package temporary runs shadows on this machine for the length of one experiment.
//
// The shadows share half of the cores at a low priority, and a quarter of the available memory. They and their
// files are removed when this process ends, even if it is killed.
package temporary

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/metrics/procfs"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

const (
	startMax  = 30 * time.Second
	pollEvery = 100 * time.Millisecond
	niceness  = 10
)

// Spec describes one shadow.
type Spec struct {
	Name  string
	Flags []string // for pushd, besides its addresses and files
	// CertificateKey, if set, gives the shadow a TLS listener with this kind of key; see package keykind.
	CertificateKey string
}

// Group is the shadows of one experiment. Its exported fields are fixed once Start returns.
type Group struct {
	Sockets []string // the admin socket of each Spec
	Cores   int      // that all shadows share
	Memory  int64    // the limit of each shadow, in bytes

	dir     string
	cpus    unix.CPUSet
	janitor io.Closer // its input; nil if it could not start
	stop    context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	failure error
}

// Start starts program once for each spec, and waits until all shadows are ready. A memory limit of 0 selects the
// default. The caller must call Close if Start succeeds.
func Start(ctx context.Context, program string, memory int64, specs []Spec) (*Group, error) {
	g := &Group{Memory: memory}
	if memory == 0 {
		g.Memory = procfs.Host().Meminfo().Sum("MemAvailable") / 4 / int64(len(specs))
	}
	err := g.chooseCores()
	if err != nil {
		return nil, err
	}
	g.dir, err = os.MkdirTemp("", "pushctl-shadows-")
	if err != nil {
		return nil, fmt.Errorf("create a directory for the shadows: %w; set TMPDIR to use another place", err)
	}
	g.startJanitor()
	life, stop := context.WithCancel(context.Background())
	g.stop = stop
	for i, spec := range specs {
		base := filepath.Join(g.dir, strconv.Itoa(i))
		g.Sockets = append(g.Sockets, base+".sock")
		g.running.Go(func() { // ended by Close
			err := g.run(life, program, base, spec)
			if life.Err() == nil {
				g.fail(fmt.Errorf("the temporary shadow %q %w", spec.Name, err))
			}
		})
	}
	if err := g.awaitReady(ctx); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

// chooseCores takes the upper half of the cores that this process may use.
func (g *Group) chooseCores() error {
	err := unix.SchedGetaffinity(0, &g.cpus)
	if err != nil {
		return fmt.Errorf("read the CPU affinity: %w", err)
	}
	g.Cores = max(g.cpus.Count()/2, 1)
	for cpu := 0; g.cpus.Count() > g.Cores; cpu++ {
		g.cpus.Clear(cpu)
	}
	return nil
}

// startJanitor starts a shell that removes the directory if this process is killed, which closes the shell's input.
// Without a shell, only Close removes it.
func (g *Group) startJanitor() {
	cmd := exec.Command("/bin/sh", "-c", `read -r done || { sleep 1; rm -rf -- "$0"; }`, g.dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return
	}
	g.janitor = janitor{cmd, input}
}

type janitor struct {
	cmd   *exec.Cmd
	input io.Writer
}

// Close ends the shell without further action.
func (j janitor) Close() error {
	_, err := io.WriteString(j.input, "\n")
	return errors.Join(err, j.cmd.Wait())
}

// run runs one shadow until ctx ends. Its error continues a sentence about the shadow.
func (g *Group) run(ctx context.Context, program, base string, spec Spec) error {
	// The child inherits the affinity and priority of this thread, and is killed when the thread ends.
	// The thread stays locked, so the runtime discards it.
	runtime.LockOSThread()
	err := errors.Join(unix.SchedSetaffinity(0, &g.cpus), lowerPriority())
	if err != nil {
		return fmt.Errorf("cannot be limited: %w", err)
	}
	log, err := os.Create(base + ".log")
	if err != nil {
		return fmt.Errorf("cannot start: %w", err)
	}
	defer log.Close()
	args := []string{"--shadow", "--node-name", spec.Name, "--keeper", "off", "--listen", "127.0.0.1:0", "--private", "127.0.0.1:0",
		"--admin-socket", base + ".sock", "--state-dir", base, "--log-level", "error",
		"--knob", "recorder.burst=0s"} // profiling one shadow would distort the comparison
	if spec.CertificateKey != "" {
		flags, err := tlsFlags(base, spec.CertificateKey)
		if err != nil {
			return fmt.Errorf("has no certificate: %w", err)
		}
		args = append(args, flags...)
	}
	ctx, kill := context.WithCancelCause(ctx)
	defer kill(nil)
	cmd := exec.CommandContext(ctx, program, append(args, spec.Flags...)...)
	cmd.Env = []string{"PUSHD_CONFIG=/dev/null"} // nothing of a node that is installed here
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL} // Ctrl-C reaches only pushctl
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("cannot start: %w", err)
	}
	g.running.Go(func() { g.limitMemory(ctx, cmd.Process.Pid, kill) }) // ends with ctx
	_ = cmd.Wait()                                                     // every exit is a failure, and cmd.ProcessState describes it
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	text, _ := os.ReadFile(log.Name())
	const shownMax = 500
	return fmt.Errorf("exited (%v) %s", cmd.ProcessState, strings.TrimSpace(string(text[:min(len(text), shownMax)])))
}

// lowerPriority affects only the calling thread.
func lowerPriority() error {
	err := unix.Setpriority(unix.PRIO_PROCESS, 0, niceness)
	if errors.Is(err, unix.EACCES) { // the priority is even lower already
		return nil
	}
	return err
}

// limitMemory kills a shadow that exceeds its limit. If the machine runs out first, the kernel picks the shadow.
func (g *Group) limitMemory(ctx context.Context, pid int, kill context.CancelCauseFunc) {
	process := procfs.Host().Process(pid)
	_ = os.WriteFile("/proc/"+strconv.Itoa(pid)+"/oom_score_adj", []byte("1000"), 0) // only a second line of defence
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for process.Status().Sum("VmRSS") <= g.Memory {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
	kill(fmt.Errorf("exceeded its memory limit of %s: reduce --sample or --amplify", units.Bytes(g.Memory)))
}

func (g *Group) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, startMax, fmt.Errorf("the temporary shadows were not ready within %s: try again when this machine is less busy", startMax))
	defer cancel()
	for _, socket := range g.Sockets {
		for !isReady(ctx, socket) {
			if err := g.Err(); err != nil {
				return err
			}
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			case <-time.After(pollEvery):
			}
		}
	}
	return nil
}

func isReady(ctx context.Context, socket string) bool {
	node := pushdapi.New(socket, pushdapi.Options{})
	defer node.Close()
	stats, err := node.Stats(ctx)
	return err == nil && stats.Ready() && (stats.Inbox == nil || stats.Inbox.Ready)
}

func (g *Group) fail(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failure == nil {
		g.failure = err
	}
}

// Err says why the first shadow ended by itself, and is nil while all of them run.
func (g *Group) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failure
}

// Close kills the shadows and removes their files.
func (g *Group) Close() {
	g.stop()
	g.running.Wait()
	_ = os.RemoveAll(g.dir)
	if g.janitor != nil {
		_ = g.janitor.Close()
	}
}
