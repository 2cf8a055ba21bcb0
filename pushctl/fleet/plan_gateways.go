package fleet

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/table"
)

// An autoscaler starts and stops gateways while a plan runs. They come last, so that the first steps judge nodes that stay.

// gatewayLeavesWithin covers the drain of a stopping gateway, and the lease of one that has died.
const gatewayLeavesWithin = 25 * time.Second

// addGateways appends the gateways that the plan has not seen yet.
func (u *plan) addGateways(ctx context.Context) {
	if u.listGateways == nil {
		return
	}
	listed := u.listGateways()
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if !u.gateways[name] {
			u.gateways[name] = true
			u.nodes = slices.DeleteFunc(u.nodes, func(n *pushdapi.Client) bool { return n.Name() == name })
			if u.needs == nil || u.needs(ctx, listed[name]) {
				u.nodes = append(u.nodes, listed[name])
			}
		}
	}
}

// dropIfLeft takes a node that has failed out of the plan if it is a gateway that leaves the fleet.
func (u *plan) dropIfLeft(ctx context.Context, node *pushdapi.Client) bool {
	if !u.gateways[node.Name()] || !u.leaves(ctx, node) {
		return false
	}
	fmt.Fprintf(u.Err, "%s: the gateway has stopped, and is left out\n", table.Safe(node.Name()))
	i := slices.Index(u.nodes, node)
	u.nodes = slices.Delete(u.nodes, i, i+1)
	if i < len(u.were) {
		u.were = slices.Delete(u.were, i, i+1)
	}
	return true
}

// leaves reports whether the keepers stop listing a gateway within gatewayLeavesWithin.
func (u *plan) leaves(ctx context.Context, gateway *pushdapi.Client) bool {
	for limit := time.After(gatewayLeavesWithin); ; {
		if listed := u.listGateways(); listed != nil && listed[gateway.Name()] == nil {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-limit:
			return false
		case <-time.After(500 * time.Millisecond):
		}
	}
}
