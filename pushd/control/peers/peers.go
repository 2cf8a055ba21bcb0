// Package peers chooses the other nodes that a node tests or asks, and subscribes its test users with them.
package peers

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/pushd/cluster/ask"
	"github.com/pushfleet/pushfleet/pushd/control/lifecycle"
	"github.com/pushfleet/pushfleet/pushd/control/membership"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

// Directory finds other nodes. Its methods may be called from any goroutine.
type Directory struct {
	Node   string // this node's name
	Life   *lifecycle.State
	Member *membership.Member
	Asker  *ask.Asker
}

// linked returns the peers of the open engine.
func (d Directory) linked() []keeperapi.Peer {
	e := d.Member.Engine()
	if e == nil {
		return nil
	}
	peers, _ := e.Peers()
	return peers
}

// target has no Host for a node on an external NATS.
func (d Directory) target(p keeperapi.Peer) selfprobe.Target {
	host, _, _ := net.SplitHostPort(p.Address)
	send := func(ctx context.Context, question string) []byte { return d.Asker.AskPeer(ctx, p, question) }
	return selfprobe.Target{Node: p.ID, Host: host, Ask: send}
}

// ringAfter sorts peers by name, beginning with the first name after node.
func ringAfter(node string, peers []keeperapi.Peer) []keeperapi.Peer {
	sorted := slices.SortedFunc(slices.Values(peers), func(a, b keeperapi.Peer) int { return strings.Compare(a.ID, b.ID) })
	next := max(0, slices.IndexFunc(sorted, func(p keeperapi.Peer) bool { return p.ID > node }))
	return slices.Concat(sorted[next:], sorted[:next])
}

// Next returns the next node by name, so that each node checks and is checked once.
func (d Directory) Next() (selfprobe.Target, bool) {
	ring := ringAfter(d.Node, d.linked())
	if len(ring) == 0 || !d.Life.Serving() {
		return selfprobe.Target{}, false
	}
	t := d.target(ring[0])
	return t, t.Host != ""
}

// Reachable begins with the next node by name, so that the nodes do not all test the same node at once.
func (d Directory) Reachable() (all []selfprobe.Target) {
	reachable, _ := d.Member.Members()
	slices.Sort(reachable)
	for _, p := range ringAfter(d.Node, d.linked()) {
		if _, ok := slices.BinarySearch(reachable, p.ID); ok {
			all = append(all, d.target(p))
		}
	}
	return all
}

// AskFirst asks the reachable node with the smallest name. It returns nil without one.
func (d Directory) AskFirst(ctx context.Context, question string) []byte {
	peers := d.Reachable()
	if len(peers) == 0 {
		return nil
	}
	first := slices.MinFunc(peers, func(a, b selfprobe.Target) int { return strings.Compare(a.Node, b.Node) })
	return first.Ask(ctx, question)
}

// Replicas returns the addresses of the other replicas while the store has a problem. It returns none on a node without
// a replica, which a firewall need not admit to the port. s is the node's last sample, or nil.
func (d Directory) Replicas(s *pushdapi.Stats) map[string]string {
	if s == nil || s.StoreDisk == nil || s.StoreDisk.Failed || !health.Has(s, pushdapi.ProblemStoreUnavailable, "store_degraded") {
		return nil
	}
	replicas := map[string]string{}
	for _, p := range d.linked() {
		if p.Copies != "" && d.Member.Reaches(p.ID) {
			replicas[p.ID] = p.Copies
		}
	}
	return replicas
}

// Names lists the other nodes that may have clients, even if they are cut off. It includes membership.UnknownNodes if
// their list does not arrive in time.
func (d Directory) Names() (names []string) {
	if slices.Contains(d.Asker.Await(context.Background()), membership.UnknownNodes) {
		names = append(names, membership.UnknownNodes)
	}
	reachable, _ := d.Member.Members()
	names = slices.DeleteFunc(slices.Concat(names, reachable, d.Member.Known()), func(name string) bool { return name == d.Node })
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// IsRemoved reports whether an operator has removed a node from the fleet.
func (d Directory) IsRemoved(node string) bool {
	if d.Member.Peers() == nil {
		return false
	}
	others, _ := d.Member.Peers().Others()
	return slices.Contains(others.Removed, node)
}
