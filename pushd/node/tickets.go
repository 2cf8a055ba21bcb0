package node

import (
	"context"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/pushd/observe/selfprobe"
)

func (n *Node) ticketSalt() []byte {
	e := n.member.Engine()
	if e == nil {
		return nil
	}
	return e.DeriveKey("session tickets")
}

func (n *Node) askFirstPeer(ctx context.Context, question string) []byte {
	peers := n.reachableTargets()
	if len(peers) == 0 {
		return nil
	}
	first := slices.MinFunc(peers, func(a, b selfprobe.Target) int { return strings.Compare(a.Node, b.Node) })
	return first.Ask(ctx, question)
}
