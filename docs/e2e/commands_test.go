//go:build e2e

// Package e2e runs the commands of the pages: each block that begins with
// "```sh run", as a reader would type it, a command at a time. A block that begins
// with "```sh run on HOST…" runs on each of these hosts.
package e2e

import (
	"bufio"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testlan"
)

func TestMain(m *testing.M) { os.Exit(testlan.Main(m)) }

// TestCommands runs the blocks of a page one after the other, in a folder and on a
// machine of its own. A page that starts no node finds one running.
func TestCommands(t *testing.T) {
	pages, err := filepath.Glob("../*.md")
	if err != nil || len(pages) == 0 {
		t.Fatal(err, pages)
	}
	below, err := filepath.Glob("../*/*.md")
	if err != nil || len(below) == 0 {
		t.Fatal(err, below)
	}
	ran := 0
	for _, page := range append(append(pages, below...), "../../README.md", "../../clients/js/README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if steps := readSteps(string(text)); len(steps) > 0 {
			ran += len(steps)
			t.Run(filepath.Base(page), func(t *testing.T) { newTerminal(t).follow(steps) })
		}
	}
	if ran < 70 {
		t.Errorf("only %d commands were found", ran)
	}
}

// step is a command and, where the page shows it, the JSON that it answers.
type step struct {
	command, answer string
	hosts           []string // "" is the reader's own machine
}

func readSteps(page string) (steps []step) {
	for _, block := range regexp.MustCompile("(?ms)^```sh run(?: on ([^\n]+))?\n(.*?)^```$").FindAllStringSubmatch(page, -1) {
		goesOn, hosts := false, strings.Split(block[1], " ")
		for line := range strings.Lines(block[2]) {
			switch last := len(steps) - 1; {
			case goesOn || strings.HasPrefix(line, " ") || line == "done\n":
				steps[last].command += line
			case strings.HasPrefix(line, "{"):
				steps[last].answer = line
			case strings.TrimSpace(line) != "":
				steps = append(steps, step{command: strings.TrimPrefix(line, "env "), hosts: hosts}) // for shells in which pushd is a builtin
			}
			goesOn = strings.HasSuffix(line, "\\\n")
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
}

func newTerminal(t *testing.T) *terminal {
	// The sockets of programs that root starts; the mounts of this process are its own.
	if err := syscall.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount("/run", syscall.MNT_DETACH) })
	return &terminal{t: t, dir: t.TempDir(), tokens: map[string][]string{}}
}

// stays tells a command that serves or listens, until the reader ends it.
var stays = regexp.MustCompile(`^(pushd --|haproxy |keeper --|pushctl listen |curl .*/connect)`)

func (x *terminal) follow(steps []step) {
	x.packaged = strings.HasPrefix(steps[0].command, "pushctl init")
	x.addHosts(steps)
	own := x.packaged
	for _, s := range steps {
		own = own || strings.HasPrefix(s.command, "pushd --")
	}
	if !own {
		x.leave("", "pushd --inbox 1\n")()
		if slices.ContainsFunc(steps, func(s step) bool { return strings.HasPrefix(s.command, "pushctl config ") }) {
			testlan.Eventually(x.t, "the node has a session with its keeper", func() bool { return x.command("", "pushctl knob list | grep -q conns.max").Run() == nil })
		}
	}
	for _, s := range steps {
		if !stays.MatchString(s.command) {
			x.run(s)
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
	cmd := x.command(host, "exec "+text)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		x.t.Fatal(err)
	}
	var log strings.Builder
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		x.t.Fatal(err)
	}
	x.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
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
			responds("curl -fs 127.0.0.1:7401/readyz")
		default:
			if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
				x.t.Fatalf("%sends and says nothing: %v", text, err)
			}
		}
	}
}
