package nodes

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/system/build"
)

const (
	tooOldFor      = 15 * time.Second // a refused node tries again within 3 s
	tooOldMax      = 1000             // nodes
	tooOldBytesMax = 512              // of a node's name and version together
)

// tooOld remembers the nodes that were refused because of their release. They leave no trace in the replicated state.
type tooOld struct {
	mu    sync.Mutex
	nodes map[string]oldHello // by name
}

type oldHello struct {
	version string
	at      time.Time
}

func (h oldHello) expired() bool { return time.Since(h.at) > tooOldFor }

// note records a node's hello if its release is too old, and otherwise forgets the node.
func (o *tooOld) note(join *keeperapi.Join) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.nodes, join.ID)
	if !build.Precedes(join.Version, build.Oldest) {
		return
	}
	maps.DeleteFunc(o.nodes, func(_ string, h oldHello) bool { return h.expired() })
	if len(o.nodes) < tooOldMax && len(join.ID)+len(join.Version) <= tooOldBytesMax {
		o.nodes[join.ID] = oldHello{join.Version, time.Now()}
	}
}

// TooOld returns the nodes that are being refused because of their release, sorted by name.
func (d *Sessions) TooOld() (all []keeperapi.OldNode) {
	d.tooOld.mu.Lock()
	defer d.tooOld.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(d.tooOld.nodes)) {
		if h := d.tooOld.nodes[id]; !h.expired() {
			all = append(all, keeperapi.OldNode{ID: id, Version: h.version})
		}
	}
	return all
}
