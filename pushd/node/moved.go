package node

import (
	"context"

	"github.com/pushfleet/pushfleet/pushd/gateway/router"
)

// rings is the register as the fleet room uses it for users who come from another node.
type rings struct {
	*router.Router
	n *Node
}

// Settle is described at publish.Publisher.
func (r rings) Settle(ctx context.Context) { r.n.publish.Settle(ctx) }

// handOn gives what is held for users to the other nodes, where they come back.
func (n *Node) handOn(ctx context.Context) {
	if n.fleet != nil {
		given, left := n.fleet.HandOn(ctx, n.shared.Router.Gone)
		n.log.Info("users who may come back are held by other nodes", "users", given, "lost", left)
	}
	n.shared.Router.End()
}
