//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/tlstest"
)

// byHand writes the pushd.toml of a node that no init has set up, and starts the host's programs.
func (j *joined) byHand(host, settings string) *node {
	root := filepath.Join(j.home, host)
	j.file(root+"/etc/pushd/pushd.toml", fmt.Sprintf("node_name = %q\nstate_dir = %q\nadmin_socket = %q\nlisten = [':7400']\n"+
		"auth.mode = 'jwt'\nauth.jwt.hs256_secret_file = %q\n%s", host, root+"/data", root+"/run/pushd/admin.sock", j.home+"/key", settings))
	return j.bootRoot(host, root)
}

// delivers waits until a client with a token from the original secret gets a stored message.
func (j *joined) delivers(n *node, data string) {
	j.t.Helper()
	token := j.do("", "token", "--sub", "erin", "--key", j.home+"/key")
	testlan.Eventually(j.t, n.id+" delivers "+data, func() bool {
		body, _ := exec.Command("curl", "-s", "--noproxy", "*", n.addr+"/connect?poll=2&token="+token).Output()
		return strings.Contains(string(body), data)
	})
}

// TestAdoptNode adopts a node with an embedded keeper, moves it to another address, and adds a host.
func TestAdoptNode(t *testing.T) {
	j := newJoined(t, nil)
	j.flags = []string{"--loops", "1"}
	n := j.byHand("n1", "inbox = 1\npresence.groups = ['room:*']")
	testlan.Eventually(t, "the node stores a message", func() bool { return stores(t, n, "from-before") })
	j.do("", "--keeper", n.state+"/run/pushd/keeper.sock", "keeper", "tokens", "add", "old-backend", "--role", "publish")
	j.refused("--adopt", "n1", "init", "--root", n.state)
	adopt := []string{"init", "--adopt", "--root", n.state}
	j.refused("are running", "n1", adopt...)
	n.proc.Term(t)
	j.killAt(n.state+"/etc/pushd/pushd.toml", "n1", adopt...)
	j.do("n1", adopt...)
	j.boot(n, "n1")
	j.says("old-backend", "keeper", "tokens")
	j.says("room:*", "config", "get", "settings")
	j.delivers(n, "from-before")

	n.proc.Term(t)
	j.powerOff(n)
	j.do("n4", "readdress", j.lan.Addr("n4"), "--root", n.state)
	j.boot(n, "n4")
	j.says("from-before", "--node", "n1", "inbox", "erin")
	j.says(j.lan.Addr("n4")+":7411", "keeper", "status", "-o", "json")
	j.delivers(j.setUp("n2", "join", j.invite()), "from-before")
}

// TestAdoptFleet adopts three hosts with their own keepers, certificates and replicas.
func TestAdoptFleet(t *testing.T) {
	j := newJoined(t, nil)
	j.flags = []string{"--loops", "1", "--knob", "inbox.bytes_max=64MB"}
	hosts, ca := []string{"n1", "n2", "n3"}, tlstest.New(t)
	all := func(port int) string {
		return fmt.Sprintf("['%[2]s:%[1]d', '%[3]s:%[1]d', '%[4]s:%[1]d']", port, j.lan.Addr("n1"), j.lan.Addr("n2"), j.lan.Addr("n3"))
	}
	bearer := j.file(j.home+"/bearer", "not-yet-valid")
	for _, host := range hosts {
		root, files := filepath.Join(j.home, host), ca.Issue(t.TempDir(), j.lan.Addr(host))
		j.file(root+"/etc/keeper/keeper.toml", fmt.Sprintf(`id = 'keeper-%s'
			state_dir = '%[2]s/var/lib/keeper'
			socket = '%[2]s/run/keeper/keeper.sock'
			bootstrap_expect = 3
			join = %[3]s
			api = {listen = ['%[4]s:7410'], tls_cert = %[5]q, tls_key = %[6]q}
			raft = {listen = '%[4]s:7411', tls_cert = %[5]q, tls_key = %[6]q, tls_ca = %[7]q}`, host, root, all(7411), j.lan.Addr(host), files.Cert, files.Key, files.CA))
		j.nodes = append(j.nodes, j.byHand(host, fmt.Sprintf("inbox = 3\nkeeper = %s\nkeeper_ca = %q\nkeeper_token_file = %q", all(7410), files.CA, bearer)))
	}
	socket := j.home + "/n1/run/keeper/keeper.sock"
	j.says("leader_id", "--keeper", socket, "keeper", "status", "-o", "json")
	j.file(bearer, j.do("", "--keeper", socket, "keeper", "tokens", "add", "old-nodes", "--role", "operate"))
	testlan.Eventually(t, "the fleet stores a message", func() bool { return stores(t, j.nodes[1], "from-before") })
	for _, n := range j.nodes {
		j.powerOff(n)
	}

	for i, n := range j.nodes {
		command := []string{"init"}
		if i > 0 {
			command = []string{"join", j.invite()}
		}
		j.do(n.id, append(command, "--adopt", "--root", n.state)...)
		j.boot(n, n.id)
	}
	j.says("old-nodes", "keeper", "tokens")
	j.says("3 of 3 replicas in sync", "store")
	j.delivers(j.nodes[2], "from-before")
}
