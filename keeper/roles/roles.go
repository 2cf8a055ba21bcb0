// Package roles decides which hosts of a fleet run a keeper, and which process may act for a host. All its functions
// are pure. Package storeplan decides which hosts hold the replicas.
package roles

import (
	"cmp"
	"slices"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
)

// Host is a joined host that is not a shadow, as the leader of the keepers sees it.
type Host struct {
	Name    string
	Keeper  bool // by the record
	Voter   bool // its keeper is a voting member
	Standby bool // its keeper is waiting for the role
	Running bool // its node has a session
	Replica bool // it holds a replica of the main shard
	Shard   bool // its node belongs to another shard
}

// Spares returns the hosts that could take over a keeper, the best first. A keeper goes where a replica of the main shard
// is or can be, because pushctl recover needs both on one host.
func Spares(hosts []Host) (names []string) {
	rank := func(h Host) int {
		return slices.Index([]bool{h.Replica, !h.Shard, true}, true)
	}
	for _, h := range slices.SortedFunc(slices.Values(hosts), func(a, b Host) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name)) }) {
		if !h.Keeper && h.Standby && h.Running {
			names = append(names, h.Name)
		}
	}
	return names
}

// Promote returns the host that gets a keeper next, or "". leaving names a host that is about to be removed, or is "".
// A keeper that is down still counts, because it may return.
func Promote(hosts []Host, leaving string) string {
	staying := without(hosts, leaving)
	keepers := slices.DeleteFunc(slices.Clone(staying), func(h Host) bool { return !h.Keeper })
	if spares := Spares(staying); len(keepers) < keeperapi.FleetKeepers && len(spares) > 0 {
		return spares[0]
	}
	return ""
}

// Pending describes the steps until the running hosts, without the leaving one, have all the keepers that they can have.
func Pending(hosts []Host, leaving string) (pending []string) {
	if next := Promote(hosts, leaving); next != "" {
		pending = append(pending, next+" is taking over a keeper")
	}
	for _, h := range without(hosts, leaving) {
		if h.Keeper && !h.Voter && h.Running {
			pending = append(pending, h.Name+" is starting its keeper")
		}
	}
	return pending
}

func without(hosts []Host, name string) []Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return h.Name == name })
}
