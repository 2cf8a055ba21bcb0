package main

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
	"github.com/rogpeppe/go-internal/testscript"
)

func TestMain(m *testing.M) {
	time.Local = time.UTC // screens show times of the place
	testscript.Main(m, map[string]func(){
		"pushctl": func() {
			e := app.Host()
			e.Now, e.Hostname = fakeTime, "desk"
			os.Exit(app.Run(os.Args[1:], e, commands()...))
		},
		// fakenode ADDR and fakekeeper ADDR serve the fixed figures, to look at screens by hand.
		"fakekeeper": func() {
			fmt.Fprintln(os.Stderr, http.ListenAndServe(os.Args[1], newFakeKeeper(true).handler()))
		},
		"fakenode": func() {
			fmt.Fprintln(os.Stderr, http.ListenAndServe(os.Args[1], newFakeNode("gw-1").handler()))
		},
	})
}

// TestScripts runs testdata/script against two fake nodes, $NODE and $OTHER,
// a keeper that leads, $KEEPER, one that lists those two nodes, $FLEET,
// one that nobody leads, $ORPHAN, and a client
// listener, $GATE; nobody listens at $DEAD. The clients of node $SECURE connect by
// TLS only, at port $SECURE_PORT; its certificate is in secure.pem. Those of $PROXIED
// come by a proxy only.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script", UpdateScripts: os.Getenv("UPDATE") != "",
		Setup: func(env *testscript.Env) error {
			serve := func(h http.Handler) string {
				s := httptest.NewServer(h)
				env.Defer(func() {
					s.CloseClientConnections()
					s.Close()
				})
				return s.Listener.Addr().String()
			}
			env.Setenv("NODE", serve(newFakeNode("gw-1").handler()))
			env.Setenv("OLD", serve(newFakeNode("gw-0").handler()))
			env.Setenv("OTHER", serve(newFakeNode("gw-2").handler()))
			env.Setenv("KEEPER", serve(newFakeKeeper(true).handler()))
			fleet := newFakeKeeper(true)
			fleet.addresses = map[string]string{"gw-1": "http://" + env.Getenv("NODE"), "gw-2": "http://" + env.Getenv("OTHER")}
			env.Setenv("FLEET", serve(fleet.handler()))
			env.Setenv("ORPHAN", serve(newFakeKeeper(false).handler()))
			env.Setenv("GATE", serve(newFakeGate()))
			gate := httptest.NewUnstartedServer(newFakeGate())
			gate.Config.ErrorLog = log.New(io.Discard, "", 0) // clients that do not trust it
			gate.StartTLS()
			env.Defer(func() {
				gate.CloseClientConnections()
				gate.Close()
			})
			own := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: gate.Certificate().Raw})
			if err := os.WriteFile(filepath.Join(env.WorkDir, "secure.pem"), own, 0o644); err != nil {
				return err
			}
			at := []string{gate.Listener.Addr().String()}
			env.Setenv("SECURE", serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				apptest.Answer(w, pushdapi.Stats{Clients: at, ClientsTLS: at})
			})))
			env.Setenv("PROXIED", serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				apptest.Answer(w, pushdapi.Stats{Clients: at, ClientsProxy: at})
			})))
			env.Setenv("SECURE_PORT", strconv.Itoa(gate.Listener.Addr().(*net.TCPAddr).Port))
			dead, free, err := apptest.Reserve()
			if err != nil {
				return err
			}
			env.Defer(free)
			env.Setenv("DEAD", dead)
			env.Setenv("PUSHCTL_KEEPER", dead) // never one of this machine
			env.Setenv("USER", "maria")
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("XDG_RUNTIME_DIR", env.WorkDir)
			env.Setenv("TZ", "UTC")
			env.Setenv("GORACE", "atexit_sleep_ms=0") // else a second for each command
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"columns": columns,
			"exits":   exits,
			"got":     got,
			"long":    long,
		},
	})
}

// long runs a program for as long as it takes to say so many lines, which on a
// busy machine is longer: long 4 pushctl trace u-1.
func long(ts *testscript.TestScript, _ bool, args []string) {
	lines, err := strconv.Atoi(args[0])
	ts.Check(err)
	for d := 300 * time.Millisecond; ; d *= 2 {
		err := ts.Exec(args[1], append(slices.Clone(args[2:]), "--for", d.String())...)
		if err == nil && strings.Count(ts.ReadFile("stdout"), "\n") >= lines {
			return
		}
		if d > 10*time.Second {
			ts.Fatalf("fewer than %d lines in %s: %v", lines, d, err)
		}
	}
}

// columns fails when a line of the last standard output is wider than 80.
func columns(ts *testscript.TestScript, neg bool, _ []string) {
	for l := range strings.SplitSeq(ts.ReadFile("stdout"), "\n") {
		if n := len([]rune(l)); n > 80 {
			ts.Fatalf("%d columns: %s", n, l)
		}
	}
}

// exits runs a program and wants one exit status: exits 2 pushctl tpo.
func exits(ts *testscript.TestScript, _ bool, args []string) {
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		code = e.ExitCode()
	}
	if got := strconv.Itoa(code); got != args[0] {
		ts.Fatalf("exit status %s, want %s (%v)", got, args[0], err)
	}
}

// got matches what the keeper was sent last: got '"if_rev":418'.
func got(ts *testscript.TestScript, neg bool, args []string) {
	resp, err := http.Get("http://" + ts.Getenv("KEEPER") + "/got")
	ts.Check(err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	ts.Check(err)
	if regexp.MustCompile(args[0]).Match(b) == neg {
		ts.Fatalf("the keeper got %s", b)
	}
}
