//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

// storeMiB is inbox.bytes_max of an installation.
const storeMiB = 32

// installation is a keeper and some store nodes, whose programs are in one folder.
type installation struct {
	t          *testing.T
	programs   string
	keeperArgs []string
	keeper     *testprogram.Process
	nodes      []*testprogram.Node
	quiet      []string // users with one stored message each
}

func newInstallation(t *testing.T, replicas int) *installation {
	dir, api := testprogram.ShortDir(t), testmachine.Address(t)
	f := &installation{t: t, programs: t.TempDir(),
		keeperArgs: []string{"--id", "k", "--state-dir", filepath.Join(dir, "state"), "--socket", filepath.Join(dir, "keeper.sock"), "--api", api, "--raft", testmachine.Address(t)}}
	f.install(bin)
	f.restartKeeper()
	for i := range replicas {
		n := testprogram.Launch(t, f.programs, "", "--node-name", fmt.Sprint("n", i+1), "--keeper", api, "--loops", "1", "--inbox", fmt.Sprint(replicas),
			"--fleet", testmachine.Address(t), "--fleet-replica", testmachine.Address(t), "--knob", fmt.Sprintf("inbox.bytes_max=%dMiB", storeMiB))
		t.Cleanup(func() { stopSuccessor(n) })
		f.nodes = append(f.nodes, n)
	}
	for _, n := range f.nodes {
		n.WaitReady()
	}
	return f
}

func (f *installation) install(from string) {
	if out, err := exec.Command("cp", "--remove-destination", from+"/pushd", from+"/pushctl", from+"/keeper", f.programs).CombinedOutput(); err != nil {
		f.t.Fatalf("%v: %s", err, out)
	}
}

func (f *installation) restartKeeper() {
	if f.keeper != nil {
		_ = f.keeper.Cmd.Process.Signal(syscall.SIGTERM)
		<-f.keeper.Ended
	}
	f.keeper = testprogram.Run(f.t, exec.Command(filepath.Join(f.programs, "keeper"), f.keeperArgs...))
}

// pushctl runs the installed pushctl for all nodes, and returns all its output.
func (f *installation) pushctl(args ...string) (string, error) {
	global := []string{"--timeout", "1m", "--keeper", f.keeperArgs[5]}
	for _, n := range f.nodes {
		global = append(global, "--node", n.AdminSocket())
	}
	out, err := f.nodes[0].Command(f.t.Context(), f.programs, append(global, args...)...).CombinedOutput()
	return string(out), err
}

func (f *installation) mustRun(args ...string) {
	f.t.Helper()
	if out, err := f.pushctl(args...); err != nil {
		f.t.Fatalf("pushctl %q: %v\n%s", args, err, out)
	}
}

func versionOf(n *testprogram.Node) (v pushdapi.Version, ok bool) {
	response, err := n.HTTP.Get("http://node/v1/version")
	if err != nil {
		return v, false
	}
	defer response.Body.Close()
	return v, json.NewDecoder(response.Body).Decode(&v) == nil && v.Place != nil
}

// stopSuccessor ends the node's current process, which is no child of the test after a live upgrade.
func stopSuccessor(n *testprogram.Node) {
	v, ok := versionOf(n)
	if !ok {
		return
	}
	_ = syscall.Kill(v.Place.PID, syscall.SIGTERM)
	n.Eventually("the node to exit", func() bool {
		_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", v.Place.PID))
		return err != nil
	})
}

func (f *installation) addQuietUsers() {
	for i := range 6 {
		user := fmt.Sprint("quiet-", len(f.quiet))
		f.nodes[i%len(f.nodes)].Store(`"user":"`+user+`"`, "waits", "1")
		f.quiet = append(f.quiet, user)
	}
}

// flood writes to one room through all nodes.
func (f *installation) flood(prefix string, mib int) {
	data := `"` + strings.Repeat("x", 16<<10) + `"`
	for i := range mib * 64 {
		f.nodes[i%len(f.nodes)].Store(`"group":"room"`, fmt.Sprint(prefix, i), data)
	}
}

// chat keeps writing to the room until stop is called. A node may refuse a message during its switch.
func (f *installation) chat() (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var writers sync.WaitGroup
	body := `{"group":"room","class":"stored","data":"` + strings.Repeat("x", 1000) + `"}`
	for _, n := range f.nodes {
		writers.Go(func() {
			for tick := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-tick {
				if response, err := n.HTTP.Post("http://node/v1/send", "application/json", strings.NewReader(body)); err == nil {
					response.Body.Close()
				}
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

// The rollback follows the steps of docs/guides/upgrades.md.
func TestRollbackKeepsQuietUsers(t *testing.T) {
	t.Parallel()
	old := testrelease.Programs(t, testrelease.Latest)
	f := newInstallation(t, 1)
	f.addQuietUsers()
	f.flood("before", 4)
	stop := f.chat()
	defer stop()

	f.install(old)
	f.mustRun("upgrade", "--all", "--plan", "1,10%,all", "--soak", "1s")
	f.restartKeeper()

	for _, n := range f.nodes {
		if v, _ := versionOf(n); !strings.HasPrefix(v.Version, "0.9.0") {
			t.Fatalf("%s runs %q", v.Node, v.Version)
		}
	}
	f.addQuietUsers()
	stop()
	f.flood("after", storeMiB*5/4)
	for i, user := range f.quiet {
		n := f.nodes[i%len(f.nodes)]
		if history := n.Get("/v1/users/" + user + "/messages"); !strings.Contains(history, `"id":"waits"`) {
			t.Fatalf("%s has lost their message: %s", user, history)
		}
		expectMessages(n, "user="+user, "waits", "waits")
	}
}
