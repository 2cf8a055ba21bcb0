package node

import (
	"bytes"
	"context"
	"net"

	"github.com/pushfleet/pushfleet/internal/health"
	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

func (n *Node) newChecker() *selfprobe.Checker {
	return selfprobe.NewChecker(selfprobe.CheckerConfig{Node: n.cfg.NodeName, Interval: n.knobs.check.Get,
		Listeners: n.checkedListeners, Expect: n.shared.Checks.Expect, Next: n.nextToCheck, Stats: n.currentStats,
		CheckOwner: n.checkOwner, Replicas: n.replicasToCheck, Paths: n.testPaths(), Domains: n.testDomains(), Also: n.countSilentBackEnds})
}

func (n *Node) checkOwner(node string) bool { return n.fleet == nil || n.fleet.CheckOwner(node) }

// replicasToCheck returns none on a node without a replica, which a firewall need not admit to the port.
func (n *Node) replicasToCheck() map[string]string {
	s, e := n.currentStats(), n.member.Engine()
	if s == nil || e == nil || s.StoreDisk == nil || s.StoreDisk.Failed || !health.Has(s, pushdapi.ProblemStoreUnavailable, "store_degraded") {
		return nil
	}
	replicas := map[string]string{}
	peers, _ := e.Peers()
	for _, p := range peers {
		if p.Copies != "" && n.member.Reaches(p.ID) {
			replicas[p.ID] = p.Copies
		}
	}
	return replicas
}

func (n *Node) currentStats() *pushdapi.Stats {
	s := n.figures.Last()
	if s == nil {
		return nil
	}
	return &s.Stats
}

// checkedListeners omits shared ports, on which a check may reach another process.
func (n *Node) checkedListeners() (all []selfprobe.Listener) {
	if n.cfg.Shadow || n.cfg.SharePort || n.readiness() != nil {
		return nil
	}
	for _, l := range n.listen {
		all = append(all, selfprobe.Listener{Addr: l.Addr, Proxy: l.Proxy, TLS: l.TLS})
	}
	return all
}

// nextToCheck returns the next node in the ring of names, so that each node checks and is checked once.
func (n *Node) nextToCheck() (selfprobe.Target, bool) {
	e := n.member.Engine()
	if e == nil || n.state.Load() != stateServing {
		return selfprobe.Target{}, false
	}
	peers, _ := e.Peers()
	var first, next keeperapi.Peer
	for _, p := range peers {
		if first.ID == "" || p.ID < first.ID {
			first = p
		}
		if p.ID > n.cfg.NodeName && (next.ID == "" || p.ID < next.ID) {
			next = p
		}
	}
	if next.ID == "" {
		next = first
	}
	host, _, err := net.SplitHostPort(next.Address) // a node on an external NATS has no address
	ask := func(ctx context.Context, question string) []byte { return n.asker.AskPeer(ctx, next, question) }
	return selfprobe.Target{Node: next.ID, Host: host, Ask: ask}, err == nil
}

// reportPresence keeps the users of pushctl check from the back ends.
func (n *Node) reportPresence(group bool, name []byte, present bool) {
	if group || !bytes.HasPrefix(name, []byte(pushdapi.CheckUserPrefix)) {
		n.events.Turn(group, name, present)
	}
}
