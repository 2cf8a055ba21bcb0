package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/keeper/config"
	"github.com/pushfleet/pushfleet/keeper/store"
)

const patience = 20 * time.Second // for what must come at last

var update = flag.Bool("update", false, "write the files anew, then read the difference")

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"keeper": main})
}

// TestScripts runs testdata/*.txtar, each with keepers as processes in a
// directory of its own.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("KEEPER_STATE_DIR", filepath.Join(env.WorkDir, "state"))
			env.Setenv("KEEPER_SOCKET", filepath.Join(env.WorkDir, "s"))
			env.Setenv("KEEPER_ID", "k1")
			for _, name := range []string{"KEEPER_API", "KEEPER_RAFT", "API2", "RAFT2", "API3", "RAFT3"} {
				env.Setenv(name, testmachine.Address(t))
			}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"serves": serves, "state": stateIs},
	})
}

// serves waits until the keeper of the script answers on its socket and on its
// address, leads or follows, and knows the members.
func serves(ts *testscript.TestScript, neg bool, _ []string) {
	if neg {
		ts.Fatalf("serves cannot be negated")
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for _, address := range []string{"unix:" + ts.Getenv("KEEPER_SOCKET"), ts.Getenv("KEEPER_API")} {
		c := keeperapi.NewClient([]string{address}, keeperapi.ClientOptions{})
		for {
			s, err := c.Status(ctx)
			if err == nil && s.LeaderID != "" && len(s.Members) > 0 {
				break
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				ts.Fatalf("keeper at %s: %v, %+v", address, err, s)
			}
		}
		c.Close()
	}
}

// stateIs checks a JSON report of recover in stdout: "state KEY=VALUE …".
func stateIs(ts *testscript.TestScript, neg bool, args []string) {
	var r report
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &r))
	got := map[string]string{"id": r.ID, "done": fmt.Sprint(r.Done), "uncertain": fmt.Sprint(r.Uncertain > 0)}
	for _, c := range r.Members {
		got[c.ID] = c.Before + "→" + c.After
	}
	for _, a := range args {
		key, want, _ := strings.Cut(a, "=")
		if (got[key] == want) == neg {
			ts.Fatalf("%s is %q, want %q", key, got[key], want)
		}
	}
}

// TestReport is the table that people read in the worst hour.
func TestReport(t *testing.T) {
	r := report{ID: "k1", Recovery: store.Recovery{Cluster: "ABC", LastTerm: 7, LastIndex: 1234, SnapshotIndex: 1200, Uncertain: 34},
		StateDir: "/var/lib/keeper", peers: []string{"k1=10.0.0.1:7411", "k4=10.0.0.5:7411"},
		Members: []change{{"k1", "10.0.0.1:7411", "10.0.0.1:7411", true}, {"k2", "10.0.0.2:7411", "", true},
			{"k3", "10.0.0.3:7411", "", true}, {"k4", "10.0.0.4:7411", "10.0.0.5:7411", false}}}
	f := func(done bool, file string) {
		t.Helper()
		r.Done = done
		var got strings.Builder
		if err := r.write(&got); err != nil {
			t.Fatal(err)
		}
		file = filepath.Join("testdata", file)
		if *update {
			if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), got.String()); diff != "" {
			t.Errorf("%s:\n%s", file, diff)
		}
	}
	f(false, "dry_run.golden")
	f(true, "done.golden")
	notes := func(c change, want string) {
		t.Helper()
		if got := c.note(); !strings.HasPrefix(got, want) {
			t.Errorf("%+v: %q, want %q", c, got, want)
		}
	}
	notes(change{"k", "a", "a", true}, "stays")
	notes(change{"k", "a", "a", false}, "becomes a voter")
	notes(change{"k", "a", "b", true}, "address changes")
	notes(change{"k", "a", "", true}, "removed from the cluster")
	notes(change{"k", "", "b", false}, "not a member so far")
}

// TestRootWorksForTheService: what root recovers stays the service's, and what
// the service cannot read is no good configuration.
func TestRootWorksForTheService(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can run programs as somebody else")
	}
	const nobody = 65534
	dir, err := os.MkdirTemp("", "keeper") // where nobody may go, unlike t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	state := filepath.Join(dir, "state")
	address := testmachine.Address(t)
	run := func(want int, says string, args ...string) {
		t.Helper()
		cmd := exec.Command("keeper", args...)
		cmd.Env = append(os.Environ(), "KEEPER_ID=k1", "KEEPER_CONFIG=/dev/null", "KEEPER_SOCKET="+filepath.Join(dir, "s"), "KEEPER_STATE_DIR="+state, "KEEPER_RAFT="+address)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != want || !strings.Contains(string(out), says) {
			t.Errorf("keeper %s: exit status %d, want %d and %q:\n%s", strings.Join(args, " "), cmd.ProcessState.ExitCode(), want, says, out)
		}
	}
	cfg := config.Default(os.Getenv)
	cfg.ID, cfg.StateDir, cfg.Socket, cfg.API, cfg.Raft = "k1", state, "", []string{"127.0.0.1:0"}, address
	m, err := open(&cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(m.Ready(t.Context()), m.Stop(t.Context())); err != nil {
		t.Fatal(err)
	}
	all := func(f func(path string) error) {
		t.Helper()
		if err := filepath.WalkDir(state, func(path string, _ fs.DirEntry, err error) error { return errors.Join(err, f(path)) }); err != nil {
			t.Fatal(err)
		}
	}
	all(func(path string) error { return os.Chown(path, nobody, nobody) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	run(0, "Done", "recover", "--peer", "k1="+address)
	all(func(path string) error {
		info, err := os.Stat(path)
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != nobody {
			t.Errorf("%s is root's", path)
		}
		return err
	})
	run(0, "fine", "check-config")
	f := tlstest.New(t).Issue(dir, "127.0.0.1")
	if err := errors.Join(os.Chmod(f.Cert, 0o644), os.Chmod(f.Key, 0o600)); err != nil {
		t.Fatal(err)
	}
	run(2, "permission denied", "check-config", "--api-tls-cert", f.Cert, "--api-tls-key", f.Key)
}
