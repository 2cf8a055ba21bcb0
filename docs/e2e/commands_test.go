//go:build e2e

// Package e2e runs the commands of the manual as a reader would type them, one at a
// time: each block that begins with "```sh run", and the lines after "$ " in sample
// output. A block that begins with "```sh run on HOST…" runs on each of these hosts.
package e2e

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func TestMain(m *testing.M) { os.Exit(testlan.Main(m)) }

// TestCommands runs the commands of each page in order, with a fresh directory and
// fresh nodes. A page that starts no node finds one running.
func TestCommands(t *testing.T) {
	ran, later := 0, readLaterSteps(t)
	for _, path := range manualPages(t) {
		name := filepath.Base(path)
		if name == "README.md" { // several folders have one
			name = strings.TrimPrefix(path, "../../")
		}
		steps := readSteps(t, path)
		if len(steps) == 0 || isSequel(name) {
			continue
		}
		page := assumptions[name]
		steps = append(steps, later[name]...)
		delete(later, name)
		for _, sequel := range page.sequels {
			steps = append(steps, readSteps(t, filepath.Join(filepath.Dir(path), sequel))...)
		}
		ran += len(steps)
		testlan.RunParallel(t, name, func(t *testing.T) { newTerminal(t).follow(page, steps) })
	}
	if len(later) > 0 {
		t.Errorf("no page has run these commands: %v", later)
	}
	if ran < 150 {
		t.Errorf("only %d commands were found", ran)
	}
}

// step is a command and, where the page shows it, the JSON that it answers.
type step struct {
	command, answer string
	hosts           []string // "" is the reader's own machine
}

// readLaterSteps returns the commands of the blocks that are marked "sh after PAGE", by that page.
func readLaterSteps(t *testing.T) map[string][]step {
	later := map[string][]step{}
	for _, path := range manualPages(t) {
		for _, b := range readBlocks(t, path) {
			if page, ok := strings.CutPrefix(b.language, "sh after "); ok {
				b.language = "sh run"
				later[page] = append(later[page], stepsOf(b)...)
			}
		}
	}
	return later
}

func readSteps(t *testing.T, path string) []step { return stepsOf(readBlocks(t, path)...) }

func stepsOf(blocks ...block) (steps []step) {
	for _, block := range blocks {
		options, marked := strings.CutPrefix(block.language, "sh run")
		if !marked && block.language != "" {
			continue
		}
		continued, hosts := false, strings.Split(strings.TrimPrefix(options, " on "), " ")
		for line := range strings.Lines(block.text) {
			if !marked && !continued {
				var typed bool
				if line, typed = strings.CutPrefix(line, "$ "); !typed {
					continue // sample output
				}
			}
			switch last := len(steps) - 1; {
			case continued || strings.HasPrefix(line, " ") || line == "done\n":
				steps[last].command += line
			case strings.HasPrefix(line, "{"):
				steps[last].answer = line
			case strings.TrimSpace(line) != "":
				steps = append(steps, step{command: strings.Replace(line, "pushfleetd ", "pushd ", 1), hosts: hosts}) // a link to the same program
			}
			continued = strings.HasSuffix(line, "\\\n")
		}
	}
	return steps
}

// terminal is where the commands of a page are typed.
type terminal struct {
	t   *testing.T
	dir string
	lan *testlan.LAN // nil unless the page names hosts

	packaged bool                // the hosts have the package; see installPackage
	tokens   map[string][]string // unused join tokens; see copyTokens
	stopNode func()              // stops the node on the default ports of the reader's machine, if there is one
}

func newTerminal(t *testing.T) *terminal {
	// The sockets of programs that root starts; the mounts of this process are its own.
	if err := syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount("/run", syscall.MNT_DETACH) })
	return &terminal{t: t, dir: t.TempDir(), tokens: map[string][]string{}}
}

// stays matches the commands that keep running while the reader continues in another terminal.
var stays = regexp.MustCompile(`^(pushd --|haproxy |keeper --|pushctl listen |curl .*/connect)`)

func (x *terminal) follow(page assumed, steps []step) {
	x.packaged = strings.HasPrefix(steps[0].command, "pushctl init")
	x.addHosts(steps)
	if page.node != "" || !x.packaged && !slices.ContainsFunc(steps, func(s step) bool { return startsNode(s.command) }) {
		x.startNode(cmp.Or(page.node, "pushd --inbox 1") + "\n")
	}
	if page.prepare != nil {
		page.prepare(x)
	}
	for i := 0; i < len(page.replace); i += 2 {
		if !slices.ContainsFunc(steps, func(s step) bool { return strings.Contains(s.command, page.replace[i]) }) {
			x.t.Errorf("no command contains %q any more; update pages_test.go", page.replace[i])
		}
	}
	for _, s := range steps {
		s.command = strings.NewReplacer(page.replace...).Replace(s.command)
		if strings.HasPrefix(s.command, "pushctl probe gc ") {
			x.skipWithoutProbes()
		}
		if strings.HasPrefix(s.command, "pushctl tee run ") {
			x.tryExperiment(s.command)
			continue
		}
		if !stays.MatchString(s.command) {
			if settles.MatchString(s.command) {
				x.await(s.command)
			} else {
				x.run(s)
			}
			continue
		}
		if startsNode(s.command) && s.hosts[0] == "" {
			x.startNode(s.command)
			continue
		}
		// Members of a cluster become ready only when the others have started.
		var waits []func()
		for _, host := range s.hosts {
			waits = append(waits, x.leave(host, s.command))
		}
		for _, wait := range waits {
			wait()
		}
	}
	for _, check := range page.outcome {
		x.await(check)
	}
}

// skipWithoutProbes skips the rest of a page on a machine that cannot run eBPF probes.
func (x *terminal) skipWithoutProbes() {
	out, err := x.command("", "pushctl probe check").CombinedOutput()
	if err != nil {
		x.t.Skipf("probes do not work on this machine: %v\n%s", err, out)
	}
}

// tryExperiment runs an experiment until it starts to measure, and then interrupts it.
// A verdict takes about a minute or more; pushctl/e2e tests the verdicts.
func (x *terminal) tryExperiment(command string) {
	cmd := x.command("", "exec 2>&1 "+command)
	out, err := cmd.StdoutPipe()
	if err != nil {
		x.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		x.t.Fatal(err)
	}
	var log strings.Builder
	measured := false
	lines := bufio.NewScanner(io.TeeReader(out, &log))
	for lines.Scan() {
		if !measured && strings.HasPrefix(lines.Text(), "A/B ") {
			measured = true
			_ = cmd.Process.Signal(os.Interrupt)
		}
	}
	err = cmd.Wait()
	if !measured {
		x.t.Fatalf("%sended before it measured anything: %v\n%s", command, err, log.String())
	}
}

// settles matches the commands that fail while a node has just started or the machine is overloaded.
var settles = regexp.MustCompile(`^pushctl (status|store|rec show .*)\s*(#.*\n)?$`)

// startsNode reports whether a command starts a node on the default ports.
func startsNode(command string) bool {
	return strings.HasPrefix(command, "pushd --") && !strings.Contains(command, "--private ")
}

// startNode starts a node on the reader's machine, in place of the node that runs there.
func (x *terminal) startNode(command string) {
	if x.stopNode != nil {
		x.stopNode()
		x.output("rm -rf state")
	}
	var wait func()
	wait, x.stopNode = x.start("", command)
	wait()
	if !strings.Contains(command, "--keeper ") {
		x.await("pushctl knob list | grep -q conns.max") // the node has a session with its keeper
	}
}

// await repeats a command until it succeeds.
func (x *terminal) await(command string) {
	x.t.Helper()
	testlan.Eventually(x.t, command, func() bool { return x.command("", command).Run() == nil })
}

// run runs a command that ends, and compares its output with the page.
func (x *terminal) run(s step) {
	for _, host := range s.hosts {
		cmd := x.command(host, x.pasteToken(s.command))
		var log strings.Builder
		cmd.Stderr = &log
		out, err := cmd.Output()
		if err != nil {
			x.t.Fatalf("%s%v\n%s%s", s.command, err, out, log.String())
		}
		x.copyTokens(out)
		var got, want map[string]any
		if s.answer == "" {
			continue
		}
		if err := json.Unmarshal([]byte(s.answer), &want); err != nil {
			x.t.Fatalf("%s%v", s.answer, err)
		}
		// Numbers differ from one reader to the next.
		if json.Unmarshal(out, &got) != nil || !maps.EqualFunc(got, want, func(any, any) bool { return true }) {
			x.t.Errorf("%sanswers %s, the page says %s", s.command, out, s.answer)
		}
	}
}

func (x *terminal) command(host, text string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", text)
	if host != "" {
		cmd = x.onHost(host, text)
	}
	cmd.Dir = x.dir
	cmd.Env = append(os.Environ(), "HOME="+x.dir, "XDG_CONFIG_HOME=", "STATE_DIRECTORY="+x.dir+"/state", "PUSHD_CONFIG=/dev/null",
		"PATH="+filepath.Dir(testlan.Program("pushd"))+":"+os.Getenv("PATH")+":/usr/sbin")
	return cmd
}

// leave starts a command that stays, and returns a function that waits until it is ready.
func (x *terminal) leave(host, text string) (wait func()) {
	x.t.Helper()
	wait, _ = x.start(host, text)
	return wait
}

// privateListener matches the address at which a node responds, unless that is the default.
var privateListener = regexp.MustCompile(`--private (\S+)`)

// start is like leave, and also returns a function that ends the command before the test does.
func (x *terminal) start(host, text string) (wait, stop func()) {
	x.t.Helper()
	cmd := x.command(host, "exec "+text)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	out, err := cmd.StdoutPipe()
	if err != nil {
		x.t.Fatal(err)
	}
	var log strings.Builder
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		x.t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // the group includes the process of a live upgrade
		_ = cmd.Wait()
	})
	x.t.Cleanup(func() {
		stop()
		if x.t.Failed() {
			x.t.Logf("%s%s", text, log.String())
		}
	})
	responds := func(check string) {
		testlan.Eventually(x.t, text+"is ready", func() bool { return x.command(host, check).Run() == nil })
	}
	return func() {
		switch {
		case strings.Contains(text, "poll="): // says nothing before there is a message
		case strings.HasPrefix(text, "haproxy "):
			responds("curl -s 127.0.0.1:8080")
		case strings.HasPrefix(text, "keeper "):
			responds("curl -fsk https://$ADDR:7410/readyz")
		case strings.HasPrefix(text, "pushd "):
			address, path := "127.0.0.1:7401", "/readyz"
			if m := privateListener.FindStringSubmatch(text); m != nil {
				address = m[1]
			}
			if strings.Contains(text, "--require-config") { // not ready before the page has set these items
				path = "/healthz"
			}
			responds("curl -fs " + address + path)
		default:
			if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
				x.t.Fatalf("%sends and says nothing: %v", text, err)
			}
		}
	}, stop
}
