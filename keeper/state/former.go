package state

import (
	"maps"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// formerMax limits the hosts that a restored fleet watches.
const formerMax = 100

// HostsForBackup returns the hosts that must not run beside a restored fleet: first those with keepers, then the
// other nodes, and then the hosts from before an earlier restore.
func (t *Trust) HostsForBackup() []keeperapi.FormerHost {
	var keepers, nodes []keeperapi.FormerHost
	for _, name := range slices.Sorted(maps.Keys(t.Hosts)) {
		if h := t.Hosts[name]; h.Keeper {
			keepers = append(keepers, h.Applicant)
		} else if !h.Shadow {
			nodes = append(nodes, h.Applicant)
		}
	}
	all := slices.Concat(keepers, nodes, t.Former)
	return all[:min(len(all), formerMax)]
}

// replace records that a recovery continues without a host, which is watched from now on. Nodes without a keeper
// may still follow that host, so they count as never connected until they report again.
func (t *Trust) replace(lost keeperapi.FormerHost) {
	t.Replaced = keepLast(append(slices.Clone(t.Replaced), lost.Hash), revokedKeysMax)
	t.Former = slices.Concat([]keeperapi.FormerHost{lost}, t.Former[:min(len(t.Former), formerMax-1)])
	for name, h := range t.Hosts {
		if !h.Keeper && !h.Shadow {
			h.NodeHas = 0
			t.Hosts[name] = h
		}
	}
}
