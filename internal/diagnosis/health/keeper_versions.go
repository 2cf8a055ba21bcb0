package health

import (
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// keepersOnOtherVersions returns the standalone keepers whose version no node runs.
func keepersOnOtherVersions(v *View) (other []*keeperapi.Status) {
	nodes, _ := versions(v)
	for _, k := range v.Keepers {
		if s := k.Status; len(nodes) > 0 && !s.Embedded && s.Version != "" && nodes[s.Version] == nil {
			other = append(other, s)
		}
	}
	return other
}

// sumKeeperVersions continues the summary of the nodes' versions.
func sumKeeperVersions(v *View) string {
	var other []string
	for _, k := range keepersOnOtherVersions(v) {
		other = append(other, k.ID+" runs "+k.Version)
	}
	slices.Sort(other)
	return when(len(other) > 0, "; keeper %s", Names(other))
}

// keeperVersion finds the keepers that a package upgrade has left running. It stays silent while an upgrade makes progress.
func keeperVersion(v *View) (found []Finding) {
	_, nodes := versions(v)
	for _, k := range keepersOnOtherVersions(v) {
		idle := min(sinceLastStart(v), time.Duration(k.UptimeMS)*time.Millisecond)
		if idle <= MixedMax {
			continue
		}
		f := finding("the keeper runs "+k.Version+", unlike the nodes ("+nodes+"); install the same version everywhere, and run systemctl restart keeper on one host at a time", k.ID)
		f.Since = v.Now.Add(-idle)
		found = append(found, f)
	}
	return found
}
