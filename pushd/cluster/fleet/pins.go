package fleet

import (
	"context"
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/gateway/recent"
)

// A gateway subscribes to a pinned name twice: in its region, and in the common partition. So no message is
// lost while the nodes learn of a pin one by one. Clients wait only for the subscription that messages use.

// regions is guarded by the fleet's lock.
type regions struct {
	own         string
	all         []string
	unconfirmed map[partition.ID]partition.Name // one new subscription of each partition; see AwaitPins
}

func (f *Fleet) currentPins() partition.Pins {
	if pins := f.pins.Load(); pins != nil {
		return *pins
	}
	return nil
}

// NameOf returns the hash under which messages to a user or group are routed.
func (f *Fleet) NameOf(group bool, name []byte) partition.Name {
	return f.currentPins().NameOf(group, name)
}

func (f *Fleet) userName(user string) partition.Name   { return f.NameOf(false, []byte(user)) }
func (f *Fleet) groupName(group string) partition.Name { return f.NameOf(true, []byte(group)) }

// SetPins names this node's region, all regions by number, and the pinned prefixes.
func (f *Fleet) SetPins(own string, all []string, pins partition.Pins) {
	f.mu.Lock()
	old := f.currentPins()
	f.pins.Store(&pins)
	f.regions.own, f.regions.all = own, all
	active := f.core != nil
	f.step(func() {
		f.core.SetRegions(own, all)
		f.homes.Store(new(f.core.Homes()))
		for _, p := range pins {
			if !p.Announced && !slices.Contains(old, p) {
				f.core.PinChanged(p.Region)
			}
		}
		if !slices.EqualFunc(old, pins, func(a, b partition.Pin) bool { return a.Prefix == b.Prefix && a.Region == b.Region }) {
			f.resubscribe(old, pins)
		}
	})
	if active {
		f.gateway.Start()
	}
}

func (f *Fleet) resubscribe(old, pins partition.Pins) {
	f.regions.unconfirmed = map[partition.ID]partition.Name{}
	f.router.Names(func(name recent.Name) {
		was, is := old.Pinned(!name.IsUser, []byte(name.Text)), pins.Pinned(!name.IsUser, []byte(name.Text))
		if was != is && was != 0 {
			f.core.Unsubscribe(was)
		}
		if was != is && is != 0 {
			f.updateSubscription(name)
			f.regions.unconfirmed[is.Partition()] = is
		}
	})
}

// AwaitPins returns when the owners have confirmed the subscriptions for the latest pin, or ctx is done.
func (f *Fleet) AwaitPins(ctx context.Context) {
	for confirmed := false; !confirmed; {
		done, waits := make(chan bool, 1), false
		f.do(func() {
			waits = f.core.Await(slices.Collect(maps.Values(f.regions.unconfirmed)), func(sure bool) { done <- sure })
		})
		if !waits {
			return
		}
		select {
		case confirmed = <-done:
		case <-ctx.Done():
			return
		}
	}
}
