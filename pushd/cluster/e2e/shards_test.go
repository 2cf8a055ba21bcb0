//go:build e2e

package e2e

import (
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// shards runs pushctl shards with the fleet's keeper.
func (f *fleet) shards(says string, args ...string) {
	f.t.Helper()
	keeper := filepath.Join(filepath.Dir(f.nodes[0].socket), "keeper.sock")
	f.pushctl(says, append([]string{"--keeper", keeper, "shards"}, args...)...)
}

// withNodes starts further nodes like the first one, and returns a fleet of all. f stays as it is.
func (f *fleet) withNodes(ids []string, flags ...string) *fleet {
	all := *f
	all.nodes = slices.Clone(f.nodes)
	for _, id := range ids {
		x := new(*f.nodes[0])
		x.id, x.addr, x.args = id, net.JoinHostPort(f.lan.Host(id), "7400"), slices.Concat(x.args, flags)
		x.state, x.socket = filepath.Join(filepath.Dir(x.state), id), filepath.Join(filepath.Dir(x.socket), id+".sock")
		x.api = pushdapi.New(x.socket, pushdapi.Options{Timeout: askMax})
		for flag, value := range map[string]string{"--node-name": id, "--listen": x.addr, "--advertise": "http://" + x.addr, "--state-dir": x.state, "--admin-socket": x.socket} {
			x.set(flag, value)
		}
		f.t.Cleanup(x.end)
		x.run()
		all.nodes = append(all.nodes, x)
	}
	all.healthy()
	return &all
}

// TestAddShard starts three more replicas under traffic, and moves more than half of the users to them.
// Their groups stay in the main shard.
func TestAddShard(t *testing.T) {
	underTraffic(t, false, func(c *crowd, check *publisher) {
		f := c.fleet.withNodes([]string{"s1", "s2", "s3"}, "--shard", "two")
		c.whole(t)
		dropped := c.dropped.Load()
		f.shards("s1, s2, s3", "add", "two")
		c.h.movedPrefix = "u1"
		f.shards(`"u1" is in the shard two`, "place", "u1", "--shard", "two")
		if now := c.dropped.Load(); now != dropped {
			t.Errorf("%d connections were dropped", now-dropped)
		}
		testlan.Eventually(t, "status shows both shards", func() bool {
			out, _ := f.command("status").CombinedOutput()
			return strings.Contains(string(out), "2 shards, 6 of 6 replicas in sync")
		})
		if out, _ := f.command("store").CombinedOutput(); !strings.Contains(string(out), "shard two: ") {
			t.Errorf("pushctl store:\n%s", out)
		}
		f.nodes[0].upgrade()
		stored := func() uint64 {
			if s := f.nodes[3].stats(); s != nil && s.Inbox.State != nil {
				return s.Inbox.State.Messages
			}
			return 0
		}
		var copied uint64
		testlan.Eventually(t, "the new shard has messages", func() bool { copied = stored(); return copied > 0 })
		testlan.Eventually(t, "the new shard grows", func() bool { return stored() > copied+100 })
		c.census(t, check)
	})
}

// startRegions runs n1 and n2 in the region eu, and n3 and n4 in us. n2 has the shard eu-1, and n4 the main shard.
func startRegions(t testing.TB, prepare func(*node)) *fleet {
	f := startFleetOn(t, 4, func(n *node) {
		prepare(n)
		n.args = append(n.args, strings.Fields(map[string]string{"n1": "--label region=eu", "n2": "--label region=eu --inbox 1 --shard eu-1",
			"n3": "--label region=us", "n4": "--label region=us --inbox 1"}[n.id])...)
	}, "--knob", "inbox.bytes_max=64MB")
	f.shards("n2", "add", "eu-1")
	return f
}

// TestRegionIsCutOff pins users and groups that have messages, follows and positions. They continue while
// the other region, which has the main shard, is unplugged.
func TestRegionIsCutOff(t *testing.T) {
	f := startRegions(t, func(*node) {})
	eu, us := f.nodes[:2], f.nodes[2:]
	s := newStoredCheckOf(t, f, rand.New(rand.NewPCG(testlan.Seed(t), 0)), "eu:")
	for i, phone := range s.phones {
		phone.leave()
		s.laptops[i].connect(eu[i%2], 0)
	}
	s.storeForAll(s.groups)
	f.shards(`"eu:" is in the shard eu-1 and the region eu`, "place", "eu:", "--region", "eu")
	f.shards(`"us:" is in the shard main and the region us`, "place", "us:", "--region", "us")
	f.shards("copied 0 messages", "place", "eu:", "--region", "eu") // a repetition changes nothing
	f.shards("placed", "cancel")
	s.storeForAll(s.groups)
	s.verify("the move", s.laptops)

	sendToAll := func(through *node) {
		for _, d := range s.laptops {
			testlan.Eventually(t, d.user+" gets a message", func() bool {
				r, err := through.api.Send(t.Context(), pushdapi.Send{User: d.user, Data: []byte("0")})
				return err == nil && r.Delivered > 0 && len(r.Dropped) == 0
			})
		}
	}
	routedInUS := func() (sum uint64) {
		for _, n := range us {
			testlan.Eventually(t, n.id+" answers", func() bool {
				s := n.stats()
				if s != nil {
					sum += s.Partitions.Routed
				}
				return s != nil
			})
		}
		return sum
	}
	testlan.Eventually(t, "the other region owns no pinned name", func() bool {
		before := routedInUS()
		sendToAll(us[0])
		return routedInUS() == before
	})

	for _, n := range us {
		f.lan.Unplug(n.id)
	}
	sendToAll(eu[0]) // before the nodes have noticed the cut
	s.storeForAll(s.groups)
	testlan.Eventually(t, "the links to the other region are given up", func() bool {
		s := eu[0].stats()
		return s != nil && !slices.ContainsFunc(s.Links, func(l pushdapi.Link) bool { return l.Node != "n2" && !l.Silent })
	})
	for i, phone := range s.phones {
		phone.connect(eu[i%2], 0)
	}
	s.storeForAll(s.groups)
	s.verify("the cut", slices.Concat(s.phones, s.laptops))
	sendToAll(eu[1])
}
