package node

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/observe/assess"
	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

// newAssessor needs n.asker. The users of a shadow are not real, so it assesses nothing.
func (n *Node) newAssessor() *assess.Assessor {
	return assess.New(assess.Config{Node: n.cfg.NodeName, Dir: n.cfg.StateDir, Stats: n.currentStats, Ask: n.asker.Ask,
		Grant: n.private.checks.Add, Note: n.note, Log: n.log,
		Serving: func() bool { return n.state.Load() == stateServing && !n.cfg.Shadow },
		Peers: func() []string {
			reachable, _ := n.member.Members()
			return reachable
		}})
}

func (n *Node) testPaths() selfprobe.Paths {
	return selfprobe.Paths{Peers: n.reachableTargets, Send: n.publish.SendTest, Subscribe: n.subscribeTest, Report: n.shared.Outcomes.Tested,
		API: func() netip.AddrPort {
			addr, _ := netip.ParseAddrPort(n.private.api) // not valid without a listener
			return addr
		}}
}

func (n *Node) testDomains() selfprobe.Domains {
	return selfprobe.Domains{Token: n.assessor.Token, Certificates: n.config.Certificates.Get,
		Names: func() (names []string) {
			for _, d := range n.config.Domains.Get() {
				names = append(names, d.Name)
			}
			return names
		}}
}

// reachableTargets begins with the next node by name, so that the nodes do not all test the same node at once.
func (n *Node) reachableTargets() (all []selfprobe.Target) {
	e := n.member.Engine()
	if e == nil {
		return nil
	}
	peers, _ := e.Peers()
	reachable, _ := n.member.Members()
	slices.Sort(reachable)
	next, _ := slices.BinarySearch(reachable, n.cfg.NodeName)
	byName := map[string]selfprobe.Target{}
	for _, p := range peers {
		host, _, _ := net.SplitHostPort(p.Address) // a node on an external NATS has no address
		byName[p.ID] = selfprobe.Target{Node: p.ID, Host: host, Ask: func(ctx context.Context, question string) []byte { return n.asker.AskPeer(ctx, p, question) }}
	}
	for _, name := range slices.Concat(reachable[next:], reachable[:next]) {
		if t, ok := byName[name]; ok {
			all = append(all, t)
		}
	}
	return all
}

// subscribeTest does for the name of a test message what a login does for a user.
func (n *Node) subscribeTest(ctx context.Context, user string, stored bool) bool {
	done, waits := make(chan bool, 1), false
	switch {
	case stored && n.inbox != nil:
		waits = n.inbox.Prepare([]string{user}, nil, func() { done <- true })
	case !stored && n.fleet != nil && n.fleet.Any():
		n.fleet.Known(false, []byte(user), true)
		waits = n.fleet.Announce([]string{user}, nil, func(confirmed bool) { done <- confirmed })
	default:
		return false
	}
	if !waits {
		return true
	}
	select {
	case confirmed := <-done:
		return confirmed
	case <-ctx.Done():
		return false
	}
}

// testArrived acknowledges a stored test message, so that it is no backlog.
func (n *Node) testArrived(user, text string, seq uint64) {
	n.checker.Arrived(text)
	if seq != 0 {
		n.inbox.Ack(user, seq)
	}
}
