package fleet

import (
	"maps"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/configitem"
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

func TestOnlyNodesInTheScopeSwitch(t *testing.T) {
	ack := keeperapi.Ack{Applied: 9} // a later change that the nodes were not sent
	nodes := []keeperapi.NodeInfo{{Node: keeperapi.Node{ID: "a", Knobs: ack}}, {Node: keeperapi.Node{ID: "dead"}, DeadForMS: 1},
		{Node: keeperapi.Node{ID: "b", Knobs: ack, Labels: map[string]string{"zone": "eu"}}}}
	f := func(scope keeperapi.Scope, want switching) {
		t.Helper()
		h := &keeperapi.History{Last: 7, Changes: []keeperapi.Change{{Revision: 3, Scope: keeperapi.Fleet}, {Revision: 7, Scope: scope}}}
		if got := switchingAfter(h, nodes); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", scope, got, want)
		}
	}
	f(keeperapi.Fleet, switching{"a": 7, "b": 7})
	f("node=a", switching{"a": 7})
	f("zone=eu", switching{"b": 7})
}

func TestRemovedSettings(t *testing.T) {
	f := func(old, next, want string) {
		t.Helper()
		before, _ := configitem.ParseValues([]byte(old))
		after, _ := configitem.ParseValues([]byte(next))
		if got := strings.Join(removedSettings(before, after), ", "); got != want {
			t.Errorf("%s to %s: %q, want %q", old, next, got, want)
		}
	}
	f("listen_tls = [':443']\nauth.jwt.issuer = 'a'", "presence.groups = ['a']", "auth.jwt.issuer, listen_tls")
	f("listen_tls = [':443']", "listen_tls = [':8443']", `":443" in listen_tls`)
	f("listen_tls = ':443'", "listen_tls = []", `":443" in listen_tls`)
	f("listen_tls = [':443']", "listen_tls = [':8443', ':443']", "")
	f("auth.jwt.issuer = 'a'", "auth.jwt.issuer = ''", "auth.jwt.issuer")
	f("auth.jwt.issuer = 'a'", "auth.jwt.issuer = 'b'", "")
	f("api.on_client_port = true", "api.on_client_port = false", "api.on_client_port")
}
