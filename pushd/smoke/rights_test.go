//go:build integration

package smoke

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testmachine"
	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrights"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

const (
	rightsKey = "the key of the tokens in this test"
	// seedsTogether is how many stories go through a fault at once.
	seedsTogether = 1000
	// seedsPerFleet gives each fault one turn. The deleted frames of a prefix wait for a pass over the whole store, so a
	// store that kept growing would outlast any patience.
	seedsPerFleet = 6 * seedsTogether
)

// TestRightsFollowTheModel runs RIGHTS_SEEDS stories of package testrights. BIN can name the programs of another release.
func TestRightsFollowTheModel(t *testing.T) {
	t.Parallel()
	seeds, err := strconv.Atoi(cmp.Or(os.Getenv("RIGHTS_SEEDS"), testsize.Pick("100", "30")))
	if err != nil {
		t.Fatal("RIGHTS_SEEDS: ", err)
	}
	first := testsize.Seed(t) % (1 << 40)
	for done := 0; done < seeds && !t.Failed(); done += seedsPerFleet {
		t.Run(fmt.Sprint("from ", done), func(t *testing.T) { playOnNewFleet(t, first+uint64(done), min(seedsPerFleet, seeds-done)) })
	}
}

func playOnNewFleet(t *testing.T, first uint64, seeds int) {
	f := startRightsFleet(t, first)
	_, err := f.Nodes()[0].API.ErasePrefix(t.Context(), "nobody:")
	refusal, _ := errors.AsType[*pushdapi.Error](err)
	config := testrights.Config{Nodes: f.Nodes, Key: []byte(rightsKey), Patience: time.Minute,
		LastRelease: refusal != nil && refusal.Code == "bad_field"}
	faults := []testrights.Fault{{Name: "a stall", Begin: f.stall}, {Name: "a new gateway", Begin: f.addGateway}, testrights.Restore,
		{Name: "a restart", Begin: f.restart(syscall.SIGTERM)}, {Name: "a crash", Begin: f.restart(syscall.SIGKILL)},
		testrights.PolicyChange(f.setPolicies)}
	if seeds <= seedsTogether {
		testrights.Run(t, config, first, seeds, faults[:testsize.Pick(len(faults), 2)]...)
		return
	}
	for done := 0; done < seeds && !t.Failed(); done += seedsTogether {
		testrights.Run(t, config, first+uint64(done), min(seedsTogether, seeds-done), faults[done/seedsTogether%len(faults)])
	}
}

// rightsFleet has three nodes with a replica each, and at most one gateway. The first node runs the keeper.
type rightsFleet struct {
	t           *testing.T
	bin, dir    string
	keeper      string
	random      *rand.Rand
	gatewaysAll int

	mu    sync.Mutex
	nodes []*rightsNode
}

type rightsNode struct {
	testrights.Node
	args    []string
	process *testprogram.Process
}

func startRightsFleet(t *testing.T, seed uint64) *rightsFleet {
	f := &rightsFleet{t: t, bin: programs(t), dir: testprogram.ShortDir(t), keeper: testmachine.Address(t), random: rand.New(rand.NewPCG(seed, 2))}
	if err := os.WriteFile(filepath.Join(f.dir, "key"), []byte(rightsKey), 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		flags := []string{"--inbox", "3", "--fleet-replica", testmachine.Address(t), "--keeper", f.keeper}
		if i == 0 {
			flags = append(flags[:4], "--keeper-api", f.keeper, "--keeper-raft", testmachine.Address(t))
		}
		f.nodes = append(f.nodes, f.launch(fmt.Sprint("host-", i+1), flags...))
	}
	f.awaitAll()
	return f
}

func (f *rightsFleet) launch(name string, flags ...string) *rightsNode {
	socket := filepath.Join(f.dir, name, "admin.sock")
	if err := os.Mkdir(filepath.Dir(socket), 0o700); err != nil {
		f.t.Fatal(err)
	}
	n := &rightsNode{Node: testrights.Node{Name: name, Address: testmachine.Address(f.t), API: pushdapi.New(socket, pushdapi.Options{Timeout: time.Minute})}}
	n.args = append(flags, "--node-name", name, "--listen", n.Address, "--private", "127.0.0.1:0", "--fleet", testmachine.Address(f.t),
		"--admin-socket", socket, "--state-dir", filepath.Join(f.dir, name, "state"), "--loops", "1",
		"--auth", "jwt", "--auth-jwt-hs256-secret-file", filepath.Join(f.dir, "key"),
		"--knob", "drain.window=0s", "--knob", "inbox.bytes_max=256MB", "--knob", fmt.Sprint("inbox.messages_max=", testrights.MessagesMax))
	f.start(n)
	f.t.Cleanup(func() {
		n.process.Kill()
		n.API.Close()
		if f.t.Failed() {
			f.t.Log(name, ":\n", n.process.Log.Tail(20))
		}
	})
	return n
}

func (f *rightsFleet) start(n *rightsNode) {
	cmd := exec.Command(filepath.Join(f.bin, "pushd"), n.args...)
	cmd.Env = append(os.Environ(), "PUSHD_CONFIG=/dev/null")
	n.process = testprogram.Spawn(f.t, cmd)
}

func (f *rightsFleet) Nodes() (all []testrights.Node) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range f.nodes {
		all = append(all, n.Node)
	}
	return all
}

func (f *rightsFleet) setPolicies(toml string) {
	file := filepath.Join(f.dir, "groups.toml")
	if err := os.WriteFile(file, []byte(toml), 0o600); err != nil {
		f.t.Fatal(err)
	}
	if out, err := exec.Command(filepath.Join(f.bin, "pushctl"), "--keeper", f.keeper, "config", "set", "groups", file).CombinedOutput(); err != nil {
		f.t.Fatalf("%v: %s", err, out)
	}
}

// awaitAll waits until each node reaches the others and the store.
func (f *rightsFleet) awaitAll() {
	for _, n := range f.nodes {
		testwait.For(2*time.Minute).Every(50*time.Millisecond).Until(f.t, n.Name+" reaches the fleet", func() bool {
			return testrights.ReachesFleet(f.t.Context(), n.API, len(f.nodes)-1)
		}, func() string { return n.process.Log.Tail(20) })
	}
}

func (f *rightsFleet) signal(n *rightsNode, s syscall.Signal) {
	if err := n.process.Cmd.Process.Signal(s); err != nil {
		f.t.Fatal(n.Name, ": ", err)
	}
}

// stall cuts a node off without the rights that a firewall needs. The node's clients stay connected.
func (f *rightsFleet) stall(away func(testrights.Node)) (end func()) {
	n := f.nodes[1+f.random.IntN(len(f.nodes)-1)]
	away(n.Node)
	f.signal(n, syscall.SIGSTOP)
	return func() {
		f.signal(n, syscall.SIGCONT)
		f.awaitAll()
	}
}

func (f *rightsFleet) restart(s syscall.Signal) func(func(testrights.Node)) func() {
	return func(away func(testrights.Node)) func() {
		n := f.nodes[1+f.random.IntN(len(f.nodes)-1)]
		away(n.Node)
		f.signal(n, s)
		<-n.process.Ended
		return func() {
			f.start(n)
			f.awaitAll()
		}
	}
}

// addGateway replaces the gateway with a new one, which clients try before it has started.
func (f *rightsFleet) addGateway(func(testrights.Node)) (end func()) {
	for _, old := range f.nodes[3:] {
		f.signal(old, syscall.SIGTERM)
		<-old.process.Ended
	}
	f.gatewaysAll++
	n := f.launch(fmt.Sprint("gateway-", f.gatewaysAll), "--keeper", f.keeper)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes = append(f.nodes[:3], n)
	return f.awaitAll
}
