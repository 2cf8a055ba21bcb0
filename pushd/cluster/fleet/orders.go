package fleet

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// kindOrder is the record of an order.
const kindOrder byte = 'Q'

// order is a revocation.Entry on a link.
type order struct {
	User    string            `json:"user"`
	Subject string            `json:"group,omitempty"`
	Stamp   int64             `json:"stamp"`
	Effect  revocation.Effect `json:"effect"`
	Until   int64             `json:"until,omitempty"`
}

// Watcher decides whether this node may have missed a revocation; see package catchup. Its methods must not wait.
type Watcher interface {
	// Observe is called at each tick with the result of view.View.Running.
	Observe(responding, silent []string)
	// Heard is called before the gateway gets work from a node.
	Heard(node string)
}

// SetWatcher must be called before the fleet has peers.
func (f *Fleet) SetWatcher(w Watcher) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watcher = w
}

// SendOrders is described at broker.Fleet.
func (f *Fleet) SendOrders(entries []revocation.Entry, nodes []string) {
	peers := slices.DeleteFunc(f.sortedPeers(), func(p *peer) bool { return !slices.Contains(nodes, p.node) })
	for _, e := range entries {
		text, _ := json.Marshal(order{e.User, e.Subject, e.Stamp, e.Effect, e.Until}) // strings and numbers
		for _, p := range peers {
			p.put(append([]byte{kindOrder}, text...), true)
		}
	}
	sent := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), f.Knobs.Silence.Get())
	defer cancel()
	f.await(ctx, func() bool {
		return !slices.ContainsFunc(peers, func(p *peer) bool {
			elapsed := time.Since(sent)
			return f.view.Reaches(p.node) && p.Stats().Wait >= elapsed
		})
	})
}

func (f *Fleet) onOrder(text []byte) {
	var o order
	if json.Unmarshal(text, &o) == nil && o.Effect != 0 {
		f.router.Revocations.Adopt(revocation.Entry{User: o.User, Subject: o.Subject, Stamp: o.Stamp, Effect: o.Effect, Until: o.Until})
	}
}
