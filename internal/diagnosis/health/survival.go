package health

import (
	"cmp"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/text/units"
)

// Survival says which further loss a fleet from pushctl init would survive now. It returns "" for other fleets, whose
// programs may share machines.
func Survival(v *View) string {
	k := v.BestKeeper()
	if k == nil || k.Hosts == 0 {
		return ""
	}
	if k.LeaderID != k.ID {
		return "unknown, because no leading keeper responds"
	}
	voters, working := 0, 0
	for _, m := range k.Members {
		if m.Voter {
			if voters++; m.OK || m.Leader {
				working++
			}
		}
	}
	var weak []string
	if 2*(working-1) <= voters {
		weak = append(weak, units.Plural(working, "working keeper"))
	}
	main := storeOf(v)
	for _, shard := range append([]*StoreReport{main}, main.Shards...) {
		if shard.InSync < keeperapi.FleetKeepers && (shard.Summary != "" || main.Shards != nil) {
			weak = append(weak, units.Plural(shard.InSync, "replica")+" in sync"+when(main.Shards != nil, " for the shard %s", cmp.Or(shard.Shard, keeperapi.MainShard)))
		}
	}
	if weak != nil {
		return "no loss of a host is safe: " + strings.Join(weak, ", ")
	}
	return "the loss of any one host" + when(len(k.Spares) > 0, "; spare: %s", Names(k.Spares))
}
