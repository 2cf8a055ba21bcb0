package manager

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

const (
	valuesArrive = time.Second            // after a session with the keepers has begun
	preflightMax = 700 * time.Millisecond // the keepers wait for a second
)

// retentionAuthority decides how far this node's value of a retention knob counts for the store.
func (r *Manager) retentionAuthority(name string) provision.Authority {
	s, undeclared := r.c.Registry.Get(name)
	layer, _, _ := strings.Cut(s.Source, " ")
	f := r.c.Fleet.Keepers()
	current := f.Mode == pushdapi.FollowOff || f.Connected && f.Since > valuesArrive.Seconds()
	switch layer := keeperapi.Layer(layer); {
	case layer == keeperapi.LayerNode, layer == keeperapi.LayerGroup, layer == keeperapi.LayerCanary:
		return provision.MayNotChange
	case current && name == streams.GroupsKnob && undeclared == nil: // only the keepers can set or unset it
		return provision.MaySet
	case current && (layer == keeperapi.LayerFleet || r.c.Fleet.Alone()):
		return provision.MaySet
	case r.hasReplica():
		return provision.MayRaise
	}
	return provision.MayNotChange
}

// Preflight returns an *provision.LossError if new values of the retention knobs would delete too much.
func (r *Manager) Preflight(values map[string]string) error {
	b := r.now.Load()
	if b == nil || !b.Ready() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), preflightMax)
	defer cancel()
	if loss, ok := errors.AsType[*provision.LossError](b.Provisioner.Preflight(ctx, values)); ok {
		return loss
	}
	return nil
}
