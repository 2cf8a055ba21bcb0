package fleet

import (
	"testing"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestSettingsNeedAReportOfTheRevision(t *testing.T) {
	const applied, failed = pushdapi.LoadSettingsApplied, pushdapi.LoadSettingsFailed
	f := func(load map[string]float64, wantLeft, wantFailed int) {
		t.Helper()
		left := switching{"a": 7}
		if got := left.update([]keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "a", Load: load}}}); len(got) != wantFailed || len(left) != wantLeft {
			t.Errorf("%v: failed %v, left %v", load, got, left)
		}
	}
	f(nil, 1, 0)
	f(map[string]float64{applied: 5, failed: 6}, 1, 0)
	f(map[string]float64{applied: 5, failed: 7}, 1, 1)
	f(map[string]float64{applied: 7}, 0, 0)
	f(map[string]float64{"conns": 1}, 0, 0) // release 0.3.0
}
