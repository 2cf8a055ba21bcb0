package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func TestChooseNodes(t *testing.T) {
	conf := &config{Current: "one", Contexts: map[string]nodeSet{"one": {Nodes: []string{"a"}}, "two": {Nodes: []string{"b", "c"}}, "empty": {}}}
	f := func(flags []string, context, env, want string) {
		t.Helper()
		got, err := chooseNodes(flags, context, env, func() (*config, error) { return conf, nil })
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("chooseNodes(%v, %q, %q) = %v, %v; want %s", flags, context, env, got, err, want)
		}
	}
	f([]string{"x"}, "two", "e", "x")
	f(nil, "two", "e", "b c")
	f(nil, "", "e, f", "e f")
	f(nil, "", "", "a")
	conf.Current = ""
	f(nil, "", "", "")
	for _, name := range []string{"three", "empty"} {
		if got, err := chooseNodes(nil, name, "", func() (*config, error) { return conf, nil }); err == nil {
			t.Errorf("context %s gives %v", name, got)
		}
	}
}

func TestFindNodeTakesTheFirstThatListens(t *testing.T) {
	dir := t.TempDir()
	none := filepath.Join(dir, "none.sock")
	live := filepath.Join(dir, "live.sock")
	ln, err := net.Listen("unix", live)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if got, err := findNode(t.Context(), []string{none, live, "127.0.0.1:1"}); err != nil || got != live {
		t.Errorf("findNode = %q, %v", got, err)
	}
	_, err = findNode(t.Context(), []string{none, "127.0.0.1:1"})
	if err == nil || ExitCode(err) != ExitFailed || !strings.Contains(err.Error(), "nothing is listening at "+none+" or 127.0.0.1:1") {
		t.Errorf("nobody listens: %v, exit %d", err, ExitCode(err))
	}
}

func TestErrorsSayWhatToDo(t *testing.T) {
	one := func(err error) error { return Silence("/a.sock", err) }
	f := func(err error, code int, says, hint string) {
		t.Helper()
		var b strings.Builder
		report(&b, err)
		first, rest, _ := strings.Cut(b.String(), "\n")
		if ExitCode(err) != code || !strings.Contains(first, says) || !strings.Contains(rest, hint) || (hint == "" && rest != "") {
			t.Errorf("%v: exit %d, %q; want exit %d, %q, then %q", err, ExitCode(err), b.String(), code, says, hint)
		}
	}
	f(one(syscall.ECONNREFUSED), 1, "/a.sock: no node is running at this address", "systemctl start pushd")
	f(one(fmt.Errorf("dial: %w", syscall.ENOENT)), 1, "no node is running at this address", "make run")
	f(one(fs.ErrPermission), 1, "permission denied", "sudo pushctl")
	f(one(syscall.EACCES), 1, "permission denied", "--node ADDR")
	f(one(context.DeadlineExceeded), 1, "the request timed out", "--timeout 30s")
	f(one(&net.DNSError{Name: "gw"}), 1, "cannot resolve the host name gw", "--node ./gw")
	f(one(syscall.ECONNRESET), 1, "the node closed the connection", "")
	f(one(&pushdapi.Error{Status: 400, Message: "bad filter"}), 1, "bad filter", "")
	f(&SilentError{Asked: 2, Silent: []SilentNode{{"b", syscall.ECONNREFUSED}}}, 3, "1 of 2 nodes responded", "silent  b: the port is not open")
	f(Usagef("no flag"), 2, "pushctl: no flag", "")
	f(fmt.Errorf("top: %w", Usagef("no flag")), 2, "no flag", "")
	f(Advise(errors.New("gone"), "  look there"), 1, "gone", "look there")
}

func TestDefaultNodes(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	none := environment(nil)
	if got := strings.Join(defaultNodes(environment(map[string]string{"XDG_RUNTIME_DIR": "/run/user/7"}), 0), " "); got != "/run/pushd/admin.sock /run/user/7/pushd/admin.sock 127.0.0.1:7401" {
		t.Errorf("root's: %s", got)
	}
	own := filepath.Join(os.TempDir(), "pushd-4000007")
	if got := defaultNodes(none, 4_000_007); !slices.Contains(got, filepath.Join(own, "admin.sock")) {
		t.Errorf("without a login session: %v", got)
	}
	// A folder of that name that is somebody else's is a trap.
	if err := os.Mkdir(own, 0o755); err != nil {
		t.Fatal(err)
	}
	if got := defaultNodes(none, 4_000_007); len(got) != 2 {
		t.Errorf("somebody else's folder: %v", got)
	}
}

func TestNodesElsewhereAreNotSaidToBeDead(t *testing.T) {
	f := func(addr, says, hint string) {
		t.Helper()
		err := Silence(addr, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED})
		if !strings.Contains(err.Error(), says) || !strings.Contains(Next(err), hint) {
			t.Errorf("%s: %v\n%s", addr, err, Next(err))
		}
	}
	f("gw-1:7401", "the port is not open to other machines", "ssh gw-1 pushctl")
	f("127.0.0.1:7401", "no node is running at this address", "systemctl start pushd")
	f("/run/x.sock", "no node is running at this address", "systemctl start pushd")
}

func TestHintsAreForTheNodeOfTheConnection(t *testing.T) {
	f := func(command string, asked int, want string) {
		t.Helper()
		try := []pushdapi.Hint{{Command: command}}
		Located(try, &pushdapi.Conn{ConnRow: pushdapi.ConnRow{Conn: "1.2.3"}, Node: "gw-1"}, asked)
		if try[0].Command != want {
			t.Errorf("%s: %s, want %s", command, try[0].Command, want)
		}
	}
	f("pushctl knob set queue.messages_max 64 --for 1h", 1, "pushctl knob set queue.messages_max 64 --for 1h --on node=gw-1")
	f("pushctl knob set a 1 --on app=shop", 1, "pushctl knob set a 1 --on app=shop")
	f("pushctl kick 1.2.3", 1, "pushctl kick 1.2.3")
	f("pushctl kick 1.2.3", 2, "pushctl kick gw-1/1.2.3")
}
