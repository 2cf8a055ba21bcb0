package roles_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/keeper/roles"
)

func (w *world) checkNewRole(name string) {
	if s := w.state.Trust().States()[name]; s == keeperapi.HostLeaving || s == keeperapi.HostGateway {
		w.fail("%s gets a role as %s", name, s)
	}
}

// hasAllMessages reports whether a machine runs a complete replica.
func (w *world) hasAllMessages(m *machine) bool {
	store := w.record.Of("")
	r, holds := store.On(m.name)
	return holds && m.up && m.offer.Dir == r.Dir && r.From == "" && r.Filling == 0 && store.Source == ""
}

// count returns how many of the hosts for which keep is true run a voting keeper, and how many a complete replica.
func (w *world) count(keep func(name string) bool) (voters, replicas int) {
	for name, h := range w.state.Trust().Hosts {
		m := w.of(h)
		if keep(name) && m.up && m.voter {
			voters++
		}
		if keep(name) && w.hasAllMessages(m) {
			replicas++
		}
	}
	return voters, replicas
}

// checkSpares requires that nothing depends on the spares and gateways, and that the line "survives" is true without them.
func (w *world) checkSpares() {
	t, store := w.state.Trust(), w.record.Of("")
	states := t.ShownStates(w.record)
	idle := func(name string) bool {
		return states[name] == keeperapi.HostSpare || states[name] == keeperapi.HostGateway || w.twoPlanners && !t.Hosts[name].Keeper
	}
	k, replicas := &keeperapi.Status{ID: "leader", LeaderID: "leader", Hosts: len(states)}, &pushdapi.StoreState{Leader: "leader"}
	for name, h := range t.Hosts {
		m := w.of(h)
		_, holds := store.On(name)
		if idle(name) && (holds || m.voter || slices.Contains(store.Joining, name)) {
			w.fail("%s is needed, but is shown as idle", name)
		}
		if m.voter {
			k.Members = append(k.Members, keeperapi.Member{ID: name, Voter: true, OK: m.up})
		}
		if holds {
			replicas.Replicas = append(replicas.Replicas, pushdapi.ReplicaState{Node: name, InSync: w.hasAllMessages(m)})
		}
	}
	w.stats.Node, w.stats.Inbox = "leader", &pushdapi.Inbox{State: replicas}
	line := health.Survival(&health.View{Keepers: []health.Keeper{{Status: k}}, Nodes: []health.Node{{Name: "leader", Stats: &w.stats}}})
	survives := true
	for lost := range t.Hosts {
		voters, complete := w.count(func(name string) bool { return name != lost && !idle(name) })
		survives = survives && 2*voters > len(k.Members) && complete >= 2
	}
	if survives != strings.HasPrefix(line, "the loss of any one host") {
		w.fail("the status says %q, but the truth is %v", line, survives)
	}
	if survives && !w.survived {
		w.survived = true
		w.note("survive the loss of any host")
	}
}

// checkDeparture requires that a host leaves a fleet with enough running hosts only after they have taken over.
func (w *world) checkDeparture(f *roles.Fleet, leaving string) {
	staying := 0
	for name, s := range f.States {
		if !f.Connected(name) {
			return
		}
		if s == keeperapi.HostMember || s == keeperapi.HostSpare {
			staying++
		}
	}
	voters, replicas := w.count(func(name string) bool { return name != leaving })
	grown := w.record.Of("").Copies == 3 && w.record.Of("").Source == ""
	if staying >= 3 && (voters < 3 || grown && replicas < 3) && !w.fixedRoles {
		w.fail("%s leaves only %d keepers and %d replicas: %+v", leaving, voters, replicas, w.record.Of(""))
	}
}

// checkSettled requires that the hosts have as many keepers and replicas as they can, both on the same hosts, and that
// all removals have finished, unless fewer than three hosts would be left.
func (w *world) checkSettled() error {
	t, store := w.state.Trust(), w.record.Of("")
	hosts := 0
	for name, s := range t.ShownStates(w.record) {
		if s == keeperapi.HostMember || s == keeperapi.HostSpare {
			hosts++
		}
		if s == keeperapi.HostMember && !t.Hosts[name].Keeper {
			return fmt.Errorf("the member %s has no keeper: %+v", name, store)
		}
	}
	switch voters, replicas := w.count(func(string) bool { return true }); {
	case voters < min(hosts, 3) || replicas < 1 || hosts >= 3 && replicas < 3:
		return fmt.Errorf("%d hosts have only %d keepers and %d replicas: %+v", hosts, voters, replicas, store)
	case store.Generation != 1:
		return fmt.Errorf("the store was replaced: %+v", store)
	case len(t.Leaving()) > 0 && (hosts >= 3 || len(roles.Next(w.fleet()).Blocked) < len(t.Leaving())):
		return fmt.Errorf("%v are still leaving: %+v, %+v", t.Leaving(), roles.Next(w.fleet()), store)
	}
	return nil
}
