//go:build e2e

package e2e

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
)

// mapPort forwards a port of the test's host to target, as NAT does, and returns its address.
func mapPort(t testing.TB, target string) string { return forward(t, "tcp", target) }

func forward(t testing.TB, network, target string) string {
	l, err := net.Listen("tcp", "10.77.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	pipe := func(to, from net.Conn) { _, _ = io.Copy(to, from); to.Close() }
	go func() { // ends with the listener, and each pipe with its node
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			if out, err := net.Dial(network, target); err != nil {
				in.Close()
			} else {
				go pipe(in, out)
				go pipe(out, in)
			}
		}
	}()
	return l.Addr().String()
}

func (f *fleet) linked() {
	f.t.Helper()
	defer f.logLinks()
	for _, n := range f.nodes {
		testlan.Eventually(f.t, n.id+" has links to all other nodes", func() bool {
			s := n.stats()
			return s != nil && len(s.Links) == len(f.nodes)-1 && !slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Silent })
		})
	}
}

// logLinks shows the links of each node if the test has failed.
func (f *fleet) logLinks() {
	if !f.t.Failed() {
		return
	}
	for _, n := range f.nodes {
		if s := n.stats(); s != nil {
			f.t.Logf("links of %s: %+v", n.id, s.Links)
		}
	}
}

// userOwnedByN2 waits until three nodes agree on the owners, and returns the number of such a user.
func (f *fleet) userOwnedByN2() int {
	table, i := partition.Assign([]string{"n1", "n2", "n3"}), 0
	for table[partition.NameOf(false, []byte(userName(i))).Partition()] != 1 {
		i++
	}
	for _, n := range f.nodes {
		testlan.Eventually(f.t, n.id+" agrees on the owners", func() bool {
			s := n.stats()
			return s != nil && s.Partitions != nil && len(s.Links) == 2 && s.Partitions.Owned <= partition.Count/3+1 && s.Partitions.Flooded+s.Partitions.Moving == 0
		})
	}
	return i
}

// TestUserOnCutOffNode connects a user to a node that has lost its link to the user's owner, and the
// keepers too. A third node reaches both nodes throughout, and carries their frames.
func TestUserOnCutOffNode(t *testing.T) {
	f := startFleet(t, 3, "--knob", "publish.wait=30s")
	owner, user := f.nodes[1], f.userOwnedByN2()
	f.lan.Cut("n2", "n3")
	f.lan.Cut("n3", "n2")
	f.lan.IP("-n", "n3", "rule", "add", "ipproto", "tcp", "dport", keeperapi.Port, "blackhole")
	client := f.open(2, claims{"sub": userName(user)}, "")
	send := pushdapi.Send{User: userName(user), Data: []byte("1")}
	f.deliver(0, send, 1)
	client.next(`"data":1`)
	testlan.Eventually(t, "the owner reports the detour", func() bool {
		s := owner.stats()
		return s != nil && slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Node == "n3" && l.Silent && l.Via == "n1" })
	})

	keeper := keeperapi.NewClient([]string{filepath.Join(filepath.Dir(owner.socket), "keeper.sock")}, keeperapi.ClientOptions{Timeout: askMax})
	defer keeper.Close()
	testlan.Eventually(t, "the lease of n3 ends", func() bool {
		list, err := keeper.Nodes(t.Context(), keeperapi.Read{})
		return err == nil && slices.ContainsFunc(list, func(n keeperapi.NodeInfo) bool { return n.ID == "n3" && n.Dead })
	})
	f.deliver(1, send, 1)
	client.next(`"data":1`)
	owner.upgrade() // the successor drops n3 at first
	testlan.Eventually(t, "the successor reaches the user", func() bool {
		r, err := owner.api.Send(t.Context(), send)
		return err == nil && r.Delivered == 1
	})
}

// TestHoleForLargePackets lets only small packets pass between a user's owner and the user's node. The connections
// between the two stay open, and stall at the first large message.
func TestHoleForLargePackets(t *testing.T) {
	f := startFleet(t, 3, "--knob", "publish.wait=30s")
	owner, user := f.nodes[1], f.userOwnedByN2()
	client := f.open(2, claims{"sub": userName(user)}, "")
	for host, other := range map[string]string{"n2": "n3", "n3": "n2"} {
		f.lan.IP("netns", "exec", host, "nft", "add table ip hole; add chain ip hole in { type filter hook input priority 0; }; "+
			"add rule ip hole in ip saddr "+f.lan.Addr(other)+" meta length > 1000 drop")
	}
	sent := 0
	deliverLarge := func() {
		for range 10 {
			sent++
			f.deliver(sent%2, pushdapi.Send{User: userName(user), Data: fmt.Appendf(nil, `[%d,"%08000d"]`, sent, 0)}, 1)
			client.next(fmt.Sprintf(`"data":[%d,`, sent))
		}
	}
	deliverLarge()
	testlan.Eventually(t, "the owner reports the detour", func() bool {
		s := owner.stats()
		return s != nil && slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Node == "n3" && l.Via == "n1" })
	})
	deliverLarge()
	for _, host := range []string{"n2", "n3"} {
		f.lan.IP("netns", "exec", host, "nft", "delete table ip hole")
	}
	f.linked()
	deliverLarge()
}

// TestMappedPorts runs links and replicas between hosts that have no route to each other.
func TestMappedPorts(t *testing.T) {
	f := startFleetOn(t, 3, func(n *node) {
		ip, _, _ := net.SplitHostPort(n.addr)
		n.args = append(n.args, "--inbox", "3", "--knob", "inbox.bytes_max=64MB",
			"--fleet-advertise", mapPort(t, ip+":7405"), "--fleet-replica-advertise", mapPort(t, ip+":7406"))
		for i := range 3 {
			if other := fmt.Sprint("10.77.0.", 10+i); other != ip {
				n.lan.IP("-n", n.id, "route", "add", "unreachable", other)
			}
		}
	})
	f.linked()
}

// TestKeeperOnTheSameMachine has a node that cannot derive its address from the keepers'.
func TestKeeperOnTheSameMachine(t *testing.T) {
	f := startFleetOn(t, 2, func(n *node) {
		if n.id == "n1" {
			n.args[slices.Index(n.args, "--keeper")+1] = filepath.Join(filepath.Dir(n.socket), "keeper.sock")
		}
	})
	f.linked()

	n := f.nodes[0]
	n.proc.Term(t)
	n.args = append(n.args, "--fleet", "127.0.0.1:7405")
	n.run()
	testlan.Eventually(t, "the node refuses to advertise loopback", func() bool { return n.proc.Logged("cannot reach the loopback address", "n2") })
}
