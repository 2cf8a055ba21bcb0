//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/tlsfile"
	"github.com/pushfleet/pushfleet/internal/testsupport/testkeeper"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
	"github.com/pushfleet/pushfleet/keeper/nodes"
)

// fleet is some nodes on hosts of their own, and a keeper on that of the test.
type fleet struct {
	t       testing.TB
	lan     *testlan.LAN
	nodes   []*node
	keepers *testkeeper.Cluster
	key     []byte // of the clients' tokens
}

// node is one of them.
type node struct {
	t       testing.TB
	lan     *testlan.LAN
	id      string
	addr    string // of clients
	state   string // folder on a disk of its own
	program string
	args    []string
	socket  string
	proc    *testlan.Process
	api     *pushdapi.Client // by its socket, which no cut cable cuts
}

// startFleet runs n nodes until the test ends, on disks that can be filled quickly.
func startFleet(t testing.TB, n int, flags ...string) *fleet {
	t.Helper()
	return startFleetOn(t, n, func(x *node) { testlan.NewDisk(t, x.state, "512m") }, flags...)
}

// startFleetOn has each node prepared before it runs.
func startFleetOn(t testing.TB, n int, prepare func(*node), flags ...string) *fleet {
	t.Helper()
	return startFleetWith(t, testkeeper.Timing(), n, prepare, flags...)
}

// startFleetWith also sets the timing of the keeper.
func startFleetWith(t testing.TB, timing nodes.Timing, n int, prepare func(*node), flags ...string) *fleet {
	t.Helper()
	f := &fleet{t: t, lan: testlan.New(t), key: []byte(tokenKey)}
	home := testlan.ShortDir(t)
	key, bearer := filepath.Join(home, "key"), filepath.Join(home, "bearer")
	for file, text := range map[string]string{key: string(f.key), bearer: secret} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	keepers, ca := startKeeper(t, home, timing)
	f.keepers = keepers
	keeper := keepers.Configs[0].API[0]
	for i := range n {
		x := &node{t: t, lan: f.lan, id: fmt.Sprint("n", i+1), program: testlan.Program("pushd")}
		x.addr = net.JoinHostPort(f.lan.Host(x.id), "7400")
		socket := filepath.Join(home, x.id+".sock")
		if x.state = filepath.Join(home, x.id); os.Mkdir(x.state, 0o755) != nil {
			t.Fatal("no folder for", x.id)
		}
		x.args = append([]string{"--node-name", x.id, "--listen", x.addr, "--auth", "jwt", "--auth-jwt-hs256-secret-file", key,
			"--admin-socket", socket, "--state-dir", x.state, "--keeper", keeper, "--keeper-ca", ca, "--keeper-token-file", bearer,
			"--advertise", "http://" + x.addr, "--log-format", "json", "--loops", "1"}, flags...)
		x.socket = socket
		x.api = pushdapi.New(socket, pushdapi.Options{Timeout: askMax})
		prepare(x)
		t.Cleanup(x.end)
		f.nodes = append(f.nodes, x)
		x.run()
	}
	f.healthy()
	return f
}

// askMax bounds a question to a node, which may stand still.
const askMax = 5 * time.Second

// secret is what nodes bear.
const secret = "secret of the tests"

// tokenKey signs the clients' tokens.
const tokenKey = "the key of the tokens in these tests"

// startKeeper runs a keeper in the test's own process.
func startKeeper(t testing.TB, home string, timing nodes.Timing) (_ *testkeeper.Cluster, ca string) {
	t.Helper()
	const ip = "10.77.0.1"
	files := tlstest.New(t).Issue(home, ip)
	tls, err := tlsfile.Server(files.Cert, files.Key, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := testkeeper.Start(t, 1, func(_ int, c *testkeeper.Config) {
		c.Socket = filepath.Join(home, "keeper.sock")
		c.API, c.APITLS, c.Timing = []string{net.JoinHostPort(ip, keeperapi.Port)}, tls, timing
	})
	root := keeperapi.NewClient([]string{c.Configs[0].Socket}, keeperapi.ClientOptions{Timeout: testlan.Patience})
	defer root.Close()
	r := keeperapi.TokenRequest{TokenSet: keeperapi.TokenSet{Name: "nodes", Role: keeperapi.RoleAdmin, Hash: keeperapi.HashToken(secret)}}
	if _, err := root.SetToken(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	return c, files.CA
}

// run starts a node that is not running.
func (n *node) run() {
	n.t.Helper()
	n.proc = testlan.Launch(n.t, n.id, append([]string{n.program}, n.args...)...)
}

func (n *node) end() {
	n.api.Close()
	if n.proc == nil {
		return
	}
	if n.proc.Running() {
		n.proc.Kill()
	}
	if n.t.Failed() {
		n.t.Log(n.proc.Tail(40))
	}
}

// stats asks a node for its figures; nil if it does not answer.
func (n *node) stats() *pushdapi.Stats {
	ctx, cancel := context.WithTimeout(context.Background(), askMax)
	defer cancel()
	s, err := n.api.Stats(ctx)
	if err != nil {
		return nil
	}
	return s
}

// healthy waits until all nodes serve, follow the keeper and store messages.
func (f *fleet) healthy() {
	f.t.Helper()
	for _, n := range f.nodes {
		testlan.Eventually(f.t, n.id+" serves and follows its keeper", func() bool {
			if !n.proc.Running() {
				f.t.Fatalf("%s has ended:\n%s", n.id, n.proc.Tail(40))
			}
			s := n.stats()
			return s != nil && s.Follow.Connected && s.State == "serving"
		})
		if !slices.Contains(n.args, "--inbox") {
			continue
		}
		testlan.Eventually(f.t, n.id+" stores messages", func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), askMax)
			defer cancel()
			r, err := n.api.Send(ctx, pushdapi.Send{User: "nobody", Class: push.ClassStored.String(), Data: []byte("0")})
			return err == nil && r.Stored == 1
		})
	}
}

// userName is the name of a user by its number, groupName that of a group.
func userName(i int) string  { return "u" + strconv.Itoa(i) }
func groupName(i int) string { return "g" + strconv.Itoa(i) }
