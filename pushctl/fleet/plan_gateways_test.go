package fleet

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
)

// scalingFleet has members, whose names begin with m, and gateways.
type scalingFleet struct {
	t        *testing.T
	servers  map[string]*httptest.Server
	gateways map[string]*pushdapi.Client
	replaced []string // the nodes with a new binary
	old      []string // the nodes on the earlier release
	plan     *plan
	changed  []string
}

func (f *scalingFleet) start(name string) *pushdapi.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "version") {
			version := "0.10.0"
			if slices.Contains(f.old, name) {
				version = "0.9.0"
			}
			apptest.Answer(w, pushdapi.Version{Node: name, Version: version, Replaced: new(slices.Contains(f.replaced, name))})
			return
		}
		apptest.Answer(w, pushdapi.Stats{Node: name, State: "serving"})
	}))
	node := pushdapi.New(server.URL, pushdapi.Options{Name: name})
	f.t.Cleanup(func() { node.Close(); server.Close() })
	if f.servers[name] = server; name[0] != 'm' {
		f.gateways[name] = node
	}
	return node
}

func (f *scalingFleet) stop(name string) {
	f.servers[name].Close()
	delete(f.gateways, name)
}

func TestPlanFollowsTheFleet(t *testing.T) {
	check := func(replaced string, afterFirst func(*scalingFleet), want, wantErr string) {
		t.Helper()
		f := &scalingFleet{t: t, servers: map[string]*httptest.Server{}, gateways: map[string]*pushdapi.Client{}, replaced: strings.Fields(replaced)}
		f.plan = &plan{Options: &app.Options{Env: &app.Env{Err: io.Discard}}, steps: []string{"1", "all"}, several: true, gets: "upgraded", gateways: map[string]bool{},
			nodes:        []*pushdapi.Client{f.start("a"), f.start("b"), f.start("m1"), f.start("m2")},
			listGateways: func() map[string]*pushdapi.Client { return maps.Clone(f.gateways) }}
		f.plan.change = func(_ context.Context, node *pushdapi.Client, _ *pushdapi.Stats) error {
			if f.changed = append(f.changed, node.Name()); len(f.changed) == 1 {
				afterFirst(f)
			}
			return nil
		}
		skipUpgraded(t.Context(), f.plan)
		err := f.plan.run(t.Context())
		if got := strings.Join(f.changed, " "); got != want || !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Errorf("changed %q with the error %v, want %q and %q", got, err, want, wantErr)
		}
	}
	nothing := func(*scalingFleet) {}
	check("", nothing, "m1 m2 a b", "<nil>")
	check("m2 b", nothing, "m2 b", "<nil>")
	check("", func(f *scalingFleet) { f.stop("a"); f.start("c") }, "m1 m2 b c", "<nil>")
	check("", func(f *scalingFleet) { f.stop("m2") }, "m1", "m2")
	check("a b", func(f *scalingFleet) { f.stop("a") }, "a", "nothing shows that the change works")
}

func TestPlanFailsWhileNodesStayOnTheOldRelease(t *testing.T) {
	check := func(replaced string, meanwhile func(*scalingFleet), want string) {
		t.Helper()
		f := &scalingFleet{t: t, servers: map[string]*httptest.Server{}, gateways: map[string]*pushdapi.Client{}, replaced: strings.Fields(replaced), old: []string{"a", "b", "m1", "m2"}}
		nodes := []*pushdapi.Client{f.start("a"), f.start("m1"), f.start("m2")}
		var said strings.Builder
		p := &plan{Options: &app.Options{Env: &app.Env{Err: &said}}, steps: []string{"all"}, several: true, gets: "upgraded", gateways: map[string]bool{},
			nodes: nodes, selected: slices.Clone(nodes), listGateways: func() map[string]*pushdapi.Client { return maps.Clone(f.gateways) }}
		p.change = func(_ context.Context, node *pushdapi.Client, _ *pushdapi.Stats) error {
			f.old = slices.DeleteFunc(f.old, func(name string) bool { return name == node.Name() })
			if node.Name() == "m1" {
				meanwhile(f)
			}
			return nil
		}
		skipUpgraded(t.Context(), p)
		err := p.run(t.Context())
		if !strings.Contains(fmt.Sprint(err), want) || err != nil && app.ExitCode(err) != app.ExitPartial || strings.Contains(said.String(), "nodes upgraded") != (err == nil) {
			t.Errorf("new binaries on %s: got %v after %q, want %q", replaced, err, &said, want)
		}
	}
	nothing := func(*scalingFleet) {}
	check("a m1 m2", nothing, "<nil>")
	check("m1 m2", nothing, "0.9.0 on a)")
	check("a m1", nothing, "0.9.0 on m2)")
	check("a m1 m2", func(f *scalingFleet) { f.start("b") }, "0.9.0 on b)")
	check("m1 m2", func(f *scalingFleet) { f.stop("a") }, "<nil>")
	check("m1 m2", func(f *scalingFleet) { f.gateways = nil }, "do not list the gateways")
}

func TestSingleNodeIsJudgedOnRequest(t *testing.T) {
	for _, explicit := range []bool{false, true} {
		f := &scalingFleet{t: t, servers: map[string]*httptest.Server{}}
		var said strings.Builder
		p := &plan{Options: &app.Options{Env: &app.Env{Err: &said}}, steps: []string{"1", "all"}, explicit: explicit, nodes: []*pushdapi.Client{f.start("m1")},
			change: func(context.Context, *pushdapi.Client, *pushdapi.Stats) error { return nil }}
		if err := p.run(t.Context()); err != nil || strings.Contains(said.String(), "comparing metrics") != explicit || strings.Contains(said.String(), "not tested") != explicit {
			t.Errorf("explicit %v: got %q and %v", explicit, &said, err)
		}
	}
}
