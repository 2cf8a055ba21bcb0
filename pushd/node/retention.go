package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/store/inbox"
)

const (
	valuesArrive = time.Second            // after a session with the keepers has begun
	preflightMax = 700 * time.Millisecond // the keepers wait for a second
)

func (n *Node) alone() bool {
	if n.engine.peers == nil {
		return true
	}
	others, _ := n.engine.peers.Others()
	return len(others.List) == 0
}

// retentionAuthority decides how far this node's value of a retention knob counts for the store.
func (n *Node) retentionAuthority(name string) inbox.Authority {
	s, _ := n.knobs.registry.Get(name)
	layer, _, _ := strings.Cut(s.Source, " ")
	f := n.followed()
	current := n.keeper.follower == nil || f.Connected && f.Since > valuesArrive.Seconds()
	switch layer := keeperapi.Layer(layer); {
	case layer == keeperapi.LayerNode, layer == keeperapi.LayerGroup, layer == keeperapi.LayerCanary:
		return inbox.MayNotChange
	case current && (layer == keeperapi.LayerFleet || n.alone()):
		return inbox.MaySet
	case n.hasStore():
		return inbox.MayRaise
	}
	return inbox.MayNotChange
}

// vetKnobs refuses a retention limit that is not for the whole fleet or would delete too much.
// limited names the knobs that are set for some nodes or for some time only. If the loss cannot be
// counted in time the change passes, since the inbox counts again before it applies the limit.
func (n *Node) vetKnobs(values map[string]string, limited []string) error {
	for _, name := range limited {
		if n.knobs.inbox.IsRetention(name) {
			return fmt.Errorf("%s applies to the store of the whole fleet, and deleted messages cannot be restored: set it without --on, --for, --guard, --plan or --local", name)
		}
	}
	if n.inbox == nil {
		return nil
	}
	b := n.inbox.now.Load()
	if b == nil || !b.Ready() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), preflightMax)
	defer cancel()
	if loss, ok := errors.AsType[*inbox.LossError](b.Preflight(ctx, values)); ok {
		return loss
	}
	return nil
}

// vetLocalKnob is vetKnobs for a value that is set on this node only.
func (n *Node) vetLocalKnob(name, value string) error {
	var limited []string
	if !n.alone() {
		limited = []string{name}
	}
	return n.vetKnobs(map[string]string{name: value}, limited)
}
