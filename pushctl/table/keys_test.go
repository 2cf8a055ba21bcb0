package table

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

func TestTablesNeverCutTheNameOfARow(t *testing.T) {
	var now time.Time
	var st Style
	for _, id := range []string{"ip-10-128-103-217", "ip-10-128-103-217.eu-west-1.compute.internal", strings.Repeat("n", 100) + "-7"} {
		app := pushdapi.Stats{Apps: []pushdapi.App{{Name: id}}}
		for screen, lines := range map[string][]string{
			"nodes":     Nodes([]keeperapi.NodeInfo{cloudNode(id)}, now, false, st),
			"stats":     FleetNodes([]*pushdapi.Stats{{Node: id}}, 10, st),
			"stats app": statsApps(&app),
			"group-by":  TopBuckets(&TopView{Buckets: []pushdapi.Bucket{{Key: id}}}, "client", false, st),
			"top users": Traffic(pushdapi.TrafficUsers, false, []pushdapi.TrafficRow{{Name: id}}, false, st),
			"user":      User(Gather("u", []*pushdapi.UserInfo{{Node: id, Sessions: []pushdapi.UserConn{{}}}}), now, false, st),
			"drift":     Drifts([]keeperapi.Drift{{Node: id, Knob: "heartbeat.stream.interval"}}, false, st),
			"tokens":    Tokens([]keeperapi.Token{{Name: id}}, now, false, st),
			"keepers":   KeeperStatus(&keeperapi.Status{Members: []keeperapi.Member{{ID: id}}}, false, st),
			"keeper":    KeeperStatus(&keeperapi.Status{ID: id}, false, st),
			"store":     shardLines(&health.StoreReport{Replicas: []health.Replica{{ReplicaState: pushdapi.ReplicaState{Node: id}}}}, false, st),
			"rollout":   RolloutNodes(&keeperapi.RolloutInfo{Reached: []keeperapi.RolloutNode{{Node: id}}}, false, st),
			"step":      RolloutSteps(&keeperapi.Rollout{Steps: []string{"1"}}, []Step{{Nodes: []string{id}}}, false, st),
			"message":   userHistory(&Trail{Events: []pushdapi.HistoryEvent{{Node: id, Event: pushdapi.EventPublished}}}, now, false, st),
		} {
			if text := strings.Join(lines, "\n"); !strings.Contains(text, id) {
				t.Errorf("%s cuts %s:\n%s", screen, id, text)
			}
		}
	}
}

func cloudNode(id string) keeperapi.NodeInfo {
	return keeperapi.NodeInfo{Node: keeperapi.Node{ID: id, Version: "0.8.0", Knobs: keeperapi.Ack{Applied: 419},
		Load: map[string]float64{"conns": 48_210, "published.10s": 11_980, "queued": 12, "drops.10s": 3, "cpu": 38}}}
}

func TestNodesWithCloudNamesFitTheScreen(t *testing.T) {
	for _, id := range []string{"ip-10-128-103-217", "ip-10-128-103-217.eu-west-1.compute.internal"} {
		lines := Nodes([]keeperapi.NodeInfo{cloudNode(id)}, time.Time{}, false, Style{})
		if row := lines[1]; Width(row) > Columns || !strings.Contains(row, "r419, behind") || strings.Index(row, "alive") != strings.Index(lines[0], "STATE") {
			t.Errorf("the row is too long, cut or out of line:\n%s\n%s", lines[0], row)
		}
	}
}

func TestLongKeyLengthensOnlyItsOwnLine(t *testing.T) {
	g := Grid{Columns: []Column{{Head: "USER", Key: true}, {Head: "N", Right: true}},
		Rows: [][]Text{{{S: "ann"}, {S: "1"}}, {{S: "a-very-long-name"}, {S: "2"}}}}
	if got, want := strings.Join(g.Lines(12, Style{}), "|"), "USER       N|ann        1|a-very-long-name 2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestKnobListsNeverCutARange(t *testing.T) {
	const name, choices = "replay.group_messages_max", "drop-oldest|drop-newest|coalesce|disconnect"
	values := strings.Split(choices, "|")
	local := Knobs([]KnobRow{{Knob: pushdapi.Knob{Name: name, Value: "1", Default: "1", Min: "0", Max: "1000000000", Acts: "new connections", Risk: "medium"}},
		{Knob: pushdapi.Knob{Name: "policy", Value: values[0], Default: values[0], Values: values}}}, false, Style{})
	fleet := FleetKnobs([]keeperapi.KnobInfo{{Decl: keeperapi.Decl{Name: name, Default: "1", Min: "0", Max: "1000000000", Acts: "new connections", Risk: "medium"}},
		{Decl: keeperapi.Decl{Name: "policy", Default: values[0], Values: values}}}, time.Time{}, false, Style{})
	for _, lines := range [][]string{local, fleet} {
		if !strings.Contains(lines[1], " 0…1000000000 ") || Width(lines[1]) > Columns || !strings.Contains(lines[2], "4 choices") {
			t.Errorf("a range is cut:\n%s", strings.Join(lines, "\n"))
		}
	}
}
