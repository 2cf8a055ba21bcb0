package fleet

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
)

func TestDeviationsOfNodes(t *testing.T) {
	histories := map[string]*keeperapi.History{
		settingsKnob: {Last: 5, Changes: []keeperapi.Change{{Revision: 5, Scope: keeperapi.Fleet}}},
		"gc.percent": {Last: 9, Changes: []keeperapi.Change{{Revision: 7, Scope: keeperapi.Fleet}, {Revision: 9, Scope: "zone=b"}}},
	}
	f := func(edit func(*keeperapi.NodeInfo), lacking, own string) {
		t.Helper()
		n := keeperapi.NodeInfo{Connected: true, Node: keeperapi.Node{ID: "gw", Knobs: keeperapi.Ack{Applied: 9}, Load: map[string]float64{pushdapi.LoadSettingsApplied: 9}}}
		edit(&n)
		d := deviationsOf([]keeperapi.NodeInfo{n}, histories, func(knob string) bool { return knob != "other" })
		for want, causes := range map[*string]map[string][]string{&lacking: d.lacking, &own: d.own} {
			if got := strings.Join(causeLines(causes), "\n"); (got == "") != (*want == "") || !strings.Contains(got, *want) {
				t.Errorf("got %q, want %q", got, *want)
			}
		}
	}
	f(func(*keeperapi.NodeInfo) {}, "", "")
	f(func(n *keeperapi.NodeInfo) { n.Knobs.Applied = 7 }, "on gw, r9 is not applied yet", "") // paused
	f(func(n *keeperapi.NodeInfo) { n.Knobs = keeperapi.Ack{Applied: 7, Nacked: 9, Reason: "no"} }, "r9 was refused: no", "")
	f(func(n *keeperapi.NodeInfo) { n.Connected, n.Knobs.Applied = false, 7 }, "", "") // r9 is for other nodes
	f(func(n *keeperapi.NodeInfo) { n.Connected, n.Knobs.Applied = false, 6 }, "r7 is not applied, because the node is offline", "")
	f(func(n *keeperapi.NodeInfo) { n.Load[pushdapi.LoadSettingsApplied] = 4 }, "not in force yet", "")
	f(func(n *keeperapi.NodeInfo) {
		n.Load = map[string]float64{pushdapi.LoadSettingsApplied: 4, pushdapi.LoadSettingsFailed: 5}
	}, "has failed", "")
	f(func(n *keeperapi.NodeInfo) { n.Load[pushdapi.LoadSettingsOverridden] = 1 }, "", "flags or variables override 1")
	f(func(n *keeperapi.NodeInfo) { n.Drift = []keeperapi.Drift{{Knob: "a", Reason: keeperapi.DriftCrash}} }, "crashed", "")
	f(func(n *keeperapi.NodeInfo) {
		n.Drift = []keeperapi.Drift{{Knob: "other", Reason: keeperapi.DriftLocal}}
	}, "", "")
}

func TestNodeWithoutASessionIsNamed(t *testing.T) {
	d := deviationsOf([]keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "gw"}}, {Connected: true}}, nil, func(string) bool { return true })
	if got := causeLines(d.unseen); len(got) != 1 || !strings.HasPrefix(got[0], "on gw, nothing was checked") {
		t.Errorf("got %q", got)
	}
}

func TestLaggingFileHasTheUndoOfApply(t *testing.T) {
	err := laggingFile(&keeperapi.Answer{Result: keeperapi.Result{Revision: 9}, Applied: &keeperapi.Applied{Of: 1}})
	if hint := app.Next(err); !strings.Contains(hint, "pushctl apply --undo r9") || strings.Contains(hint, "rollback") {
		t.Error(hint)
	}
}
