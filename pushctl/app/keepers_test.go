package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

func environment(pairs map[string]string) func(string) string {
	return func(k string) string { return pairs[k] }
}

func TestChooseKeepers(t *testing.T) {
	conf := &config{Current: "one", Contexts: map[string]nodeSet{
		"one":  {Keepers: []string{"a"}, TokenFile: "one.token", KeeperCA: "one.pem"},
		"two":  {Keepers: []string{"b", "c"}},
		"bare": {Nodes: []string{"n"}}}}
	f := func(flags keepers, context string, env map[string]string, want string) {
		t.Helper()
		k, err := chooseKeepers(flags, context, environment(env), func() (*config, error) { return conf, nil })
		got := fmt.Sprintf("%s token=%s%s ca=%s", strings.Join(k.addrs, ","), k.token, k.tokenFile, k.ca)
		if err != nil || got != want {
			t.Errorf("chooseKeepers(%+v, %q, %v) = %s, %v; want %s", flags, context, env, got, err, want)
		}
	}
	env := map[string]string{"PUSHCTL_KEEPER": "e, f", "PUSHCTL_TOKEN": "secret"}
	f(keepers{addrs: []string{"x"}}, "two", env, "x token=secret ca=")
	f(keepers{}, "two", env, "b,c token=secret ca=")
	f(keepers{}, "one", env, "a token=one.token ca=one.pem")
	f(keepers{}, "", env, "e,f token=secret ca=one.pem")
	f(keepers{}, "", nil, "a token=one.token ca=one.pem")
	f(keepers{tokenFile: "mine"}, "", nil, "a token=mine ca=one.pem")
	// The token of a context is not sent to keepers that are named otherwise; whom
	// it trusts is trusted there too.
	f(keepers{addrs: []string{"x"}}, "", nil, "x token= ca=one.pem")
	f(keepers{}, "", map[string]string{"PUSHCTL_KEEPER": "e"}, "e token= ca=one.pem")
	conf.Current = ""
	f(keepers{}, "", nil, " token= ca=")
	for _, name := range []string{"three", "bare"} {
		if k, err := chooseKeepers(keepers{}, name, environment(nil), func() (*config, error) { return conf, nil }); err == nil {
			t.Errorf("context %s gives %v", name, k)
		}
	}
}

func TestFindKeeperTakesTheFirstThatListens(t *testing.T) {
	dir := t.TempDir()
	none, live := filepath.Join(dir, "none.sock"), filepath.Join(dir, "live.sock")
	ln, err := net.Listen("unix", live)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	if got, err := findKeeper(t.Context(), []string{none, live, "127.0.0.1:1"}); err != nil || got != live {
		t.Errorf("findKeeper = %q, %v", got, err)
	}
	_, err = findKeeper(t.Context(), []string{none, "127.0.0.1:1"})
	if err == nil || !strings.Contains(err.Error(), "nothing is listening at "+none+" or 127.0.0.1:1") {
		t.Errorf("nobody listens: %v", err)
	}
}

func TestDefaultKeepers(t *testing.T) {
	t.Setenv("TMPDIR", "/tmp")
	f := func(session string, uid int, want string) {
		t.Helper()
		got := strings.Join(defaultKeepers(environment(map[string]string{"XDG_RUNTIME_DIR": session}), uid), " ")
		if got != "/run/keeper/keeper.sock /run/pushd/keeper.sock "+want+"127.0.0.1:7410" {
			t.Errorf("of user %d: %s", uid, got)
		}
	}
	f("", 0, "")
	f("/run/user/7", 0, "/run/user/7/keeper/keeper.sock /run/user/7/pushd/keeper.sock ")
	// Where a daemon listens that cron or a container has started.
	f("", 4_000_007, "/tmp/keeper-4000007/keeper.sock /tmp/pushd-4000007/keeper.sock ")
}

func TestWho(t *testing.T) {
	f := func(vars map[string]string, host, want string) {
		t.Helper()
		e := &Env{Getenv: environment(vars), Hostname: host}
		if got := e.who(); got != want {
			t.Errorf("who of %v at %q = %q, want %q", vars, host, got, want)
		}
	}
	f(map[string]string{"USER": "root", "SUDO_USER": "maria"}, "desk", "maria@desk")
	f(map[string]string{"USER": "bob"}, "desk", "bob@desk")
	f(map[string]string{"USER": "bob"}, "", "bob")
	f(nil, "desk", "desk")
	f(nil, "", "")
}

// TestSilenceSaysWhatToDo holds what is said about keepers that do not answer.
func TestSilenceSaysWhatToDo(t *testing.T) {
	fl := &Fleet{Options: &Options{Env: Blank()}, Client: keeperapi.NewClient([]string{"a:1", "b:2"}, keeperapi.ClientOptions{})}
	f := func(err error, says, hint string) {
		t.Helper()
		var b strings.Builder
		err = fl.Advised(t.Context(), err)
		report(&b, err)
		first, rest, _ := strings.Cut(b.String(), "\n")
		if ExitCode(err) != ExitFailed || !strings.Contains(first, says) || !strings.Contains(rest, hint) {
			t.Errorf("exit %d, %q; want %q, then %q", ExitCode(err), b.String(), says, hint)
		}
	}
	dial := func(err error) error { return fmt.Errorf("b:2: %w", &net.OpError{Op: "dial", Err: err}) }
	f(dial(syscall.ECONNREFUSED), "cannot reach a keeper at a:1 or b:2: no keeper is running at this address", "--local")
	f(dial(syscall.EACCES), "permission denied", "sudo pushctl")
	f(fmt.Errorf("a:1: %w", context.DeadlineExceeded), "the request timed out", "--timeout 30s")
	f(fmt.Errorf("a:1: %w", syscall.ECONNRESET), "the keeper closed the connection", "other keepers")
	f(&fs.PathError{Op: "open", Path: "x", Err: fs.ErrNotExist}, "open x", "")
	f(&keeperapi.Error{Code: keeperapi.CodeSoaking, Message: "soaks"}, "soaks", "advance ID --force")
	f(&keeperapi.Error{Code: keeperapi.CodeUnknownState, Message: "look with pushctl knob history"}, "look with", "")
	// What the message says is not said again.
	f(&keeperapi.Error{Code: keeperapi.CodeUnknownNode, Message: "no node x: see pushctl nodes"}, "see pushctl nodes", "")
}

func TestSpan(t *testing.T) {
	f := func(text string, want time.Duration) {
		t.Helper()
		var s Span
		if err := s.Set(text); (err == nil) != (want > 0) || err == nil && s.D != want {
			t.Errorf("Set(%q) = %s, %v; want %s", text, s.D, err, want)
		}
	}
	f("10m", 10*time.Minute)
	f("90d", 90*24*time.Hour)
	f("1d12h", 36*time.Hour)
	for _, bad := range []string{"", "0s", "-5m", "d", "5", "1.500d", "-1d", "99999999999d", "106751d24h", "1d-2h"} {
		f(bad, 0)
	}
}

func TestToldOnce(t *testing.T) {
	f := func(err error, want int) {
		t.Helper()
		if got := ExitCode(err); got != want {
			t.Errorf("exit %d of %v, want %d", got, err, want)
		}
	}
	f(Told(errors.New("broke")), ExitFailed)
	f(fmt.Errorf("edit: %w", Partial(errors.New("x"))), ExitPartial)
	var b strings.Builder
	if report(&b, Told(errors.New("broke"))); b.Len() > 0 {
		t.Errorf("told twice: %s", b.String())
	}
}

func TestInternationalAddresses(t *testing.T) {
	o := &Options{Env: Blank()}
	if got, want := o.Client("https://bücher.example:7403/").Addr(), "https://xn--bcher-kva.example:7403"; got != want {
		t.Errorf("the node's address is %s, want %s", got, want)
	}
	f, err := o.fleet(t.Context(), keepers{addrs: []string{"bücher.example"}})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := f.Addresses()[0], "xn--bcher-kva.example"; got != want {
		t.Errorf("the keeper's address is %s, want %s", got, want)
	}
}
