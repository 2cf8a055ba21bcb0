//go:build e2e

package e2e

import (
	"errors"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestReplaceStoreNode replaces a dead host by one with another name under traffic. It then kills
// a second of the old replicas, so the store works only if the new one has a copy and a vote.
func TestReplaceStoreNode(t *testing.T) {
	underTraffic(t, false, func(c *crowd, _ *publisher) {
		f, dead := c.fleet, c.fleet.nodes[2]
		dead.proc.Kill()
		testlan.Eventually(t, "the keepers give n3 up", func() bool { s := f.nodes[0].stats(); return s != nil && len(s.Inbox.Stores) == 2 })
		f.replace(dead, "n4")
		f.inSync("n1", "n2", "n4")
		f.nodes[0].proc.Kill()
		(&fleet{t: t, nodes: f.nodes[1:]}).healthy()
		f.nodes[0].run()
	})
}

// replace starts a node with another name and an empty disk on a new host. Once the node has joined,
// it gets the dead node's clients and publishers, as the new target of a load balancer would.
func (f *fleet) replace(dead *node, name string) {
	f.lan.Unplug(dead.id)
	f.lan.Host(name)
	ip, _, _ := net.SplitHostPort(dead.addr)
	f.lan.IP("-n", name, "addr", "add", ip+"/24", "dev", "eth0")
	dead.state = testlan.ShortDir(f.t)
	testlan.NewDisk(f.t, dead.state, "512m")
	f.t.Cleanup(dead.end)
	socket := dead.socket + ".new"
	dead.set("--node-name", name)
	dead.set("--state-dir", dead.state)
	dead.set("--admin-socket", socket)
	dead.proc = testlan.Launch(f.t, name, append([]string{dead.program}, dead.args...)...)
	joining := &node{api: pushdapi.New(socket, pushdapi.Options{Timeout: askMax})}
	defer joining.api.Close()
	testlan.Eventually(f.t, name+" has joined", func() bool { s := joining.stats(); return s != nil && len(s.Links) == 2 })
	f.lan.IP("neigh", "flush", "to", ip)
	if err := errors.Join(os.Remove(dead.socket), os.Symlink(socket, dead.socket)); err != nil {
		f.t.Fatal(err)
	}
}

// set changes a flag for the node's next start; "" removes it.
func (n *node) set(flag, value string) {
	if i := slices.Index(n.args, flag); i >= 0 {
		n.args = slices.Delete(n.args, i, i+2)
	}
	if value != "" {
		n.args = append(n.args, flag, value)
	}
}

// inSync waits until the store has exactly these replicas, and all are in sync.
func (f *fleet) inSync(names ...string) {
	f.t.Helper()
	testlan.Eventually(f.t, "the replicas are in sync", func() bool {
		s := f.nodes[0].stats()
		if s == nil || s.Inbox == nil || s.Inbox.State == nil {
			return false
		}
		var have []string
		for _, r := range s.Inbox.State.Replicas {
			have = append(have, r.Node)
		}
		return slices.Equal(have, names) && s.Inbox.State.InSync() == len(names)
	})
}

// startStores runs three store nodes, n1 to n3, and the gateway n4.
func startStores(t *testing.T) *fleet {
	return startFleetOn(t, 4, func(n *node) {
		if n.id != "n4" {
			n.args = append(n.args, "--inbox", "3")
		}
	}, "--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=1s")
}
