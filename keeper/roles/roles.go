// Package roles decides which hosts of a fleet are its members, and so run the keepers and hold the replicas. It also
// decides when a leaving host is removed, and which process may act for a host. It does no I/O. Package
// storeplan moves the data between the members that this package has chosen.
package roles

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
)

// Fleet is what the leader of the keepers knows.
type Fleet struct {
	storeplan.Fleet // the nodes, and the recorded states of the hosts
	Record          *keeperapi.Stores
	Shards          []string           // the further shards that are in use
	Keepers         map[string]bool    // the hosts that have the keeper's role
	Raft            []keeperapi.Member // the keepers that have joined the cluster
	Standby         map[string]bool    // the hosts whose keeper is ready for the role
	Leaving         []string           // in the order of the requests
	Resting         map[string]bool    // the result of Holders.Update
	Staying         map[string]bool    // the leaving hosts that only hand over their roles
}

// host is a member or a spare.
type host struct {
	name, shard     string
	member, running bool
	keeper, replica bool
	mayHold         bool // a replica
}

// compare is the one ranking of hosts. Keepers and replicas go to the same hosts, above all in the main shard, because
// pushctl recover needs both on one host. Otherwise nothing moves without need.
func compare(a, b host) int {
	prefer := func(a, b bool) int {
		switch {
		case a == b:
			return 0
		case a:
			return -1
		}
		return 1
	}
	return cmp.Or(prefer(a.keeper, b.keeper), prefer(a.shard == "", b.shard == ""), prefer(a.replica, b.replica),
		prefer(a.member, b.member), cmp.Compare(a.name, b.name))
}

func (f *Fleet) node(name string) (n storeplan.Node, running bool) {
	i, running := slices.BinarySearchFunc(f.Nodes, name, func(n storeplan.Node, name string) int { return cmp.Compare(n.Name, name) })
	if running {
		n = f.Nodes[i]
	}
	return n, running
}

func (f *Fleet) runs(name string) bool {
	_, running := f.node(name)
	return running
}

// ranked returns the members and spares, the best first.
func (f *Fleet) ranked() (hosts []host) {
	holders := f.Record.Nodes()
	for name, state := range f.States {
		if state != keeperapi.HostMember && state != keeperapi.HostSpare {
			continue
		}
		n, running := f.node(name)
		h := host{name: name, shard: n.Shard, member: state == keeperapi.HostMember, running: running, keeper: f.Keepers[name]}
		if !running {
			h.shard = holders[name]
		}
		store := f.Record.Of(h.shard)
		_, h.replica = store.On(name)
		// A host that is down keeps its replica, because it may return. A single store waits for the keepers' hosts,
		// because they may just have joined.
		h.mayHold = n.MayHold(store) || !running && (h.replica || h.keeper && store.Copies == 1)
		hosts = append(hosts, h)
	}
	slices.SortFunc(hosts, compare)
	return hosts
}

// Assignment names the hosts that should have each role, the best first.
type Assignment struct {
	Keepers  []string
	Replicas []string // of all shards
}

// Assign gives the best hosts the three keepers, and the three replicas of each shard. Gateways and leaving hosts get
// nothing. A keeper is never taken away, because its disk has the CA's key.
func Assign(f *Fleet) (a Assignment) {
	hosts := f.ranked()
	for i, h := range hosts {
		if h.keeper || len(a.Keepers) < keeperapi.FleetKeepers && h.running && f.Standby[h.name] {
			a.Keepers = append(a.Keepers, h.name)
			hosts[i].keeper = true
		}
	}
	slices.SortFunc(hosts, compare)
	replicas := map[string]int{}
	for _, h := range hosts {
		if h.mayHold && replicas[h.shard] < keeperapi.FleetKeepers {
			a.Replicas = append(a.Replicas, h.name)
			replicas[h.shard]++
		}
	}
	return a
}

// Successors returns the hosts that would get the keeper and the replica of a host if it left. Either may be "".
func Successors(f *Fleet, name string) (keeper, replica string) {
	without := *f
	without.States = maps.Clone(f.States)
	delete(without.States, name)
	before, after := Assign(f), Assign(&without)
	added := func(before, after []string) string {
		return cmp.Or(slices.DeleteFunc(after, func(name string) bool { return slices.Contains(before, name) })...)
	}
	return added(before.Keepers, after.Keepers), added(before.Replicas, after.Replicas)
}

// StoreRemoval is storeplan.Removal with the host that would take over the replica.
func StoreRemoval(f *Fleet, name string) (effect string, no *keeperapi.Error) {
	if shard := f.Record.Nodes()[name]; shard != "" && !slices.Contains(f.Shards, shard) { // it has no messages yet
		return "", nil
	}
	_, successor := Successors(f, name)
	return storeplan.Removal(f.Record, &f.Fleet, name, successor)
}
