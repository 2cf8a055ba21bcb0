package roles_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/storeplan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

var (
	simFirst = flag.Uint64("sim.first", 0, "the first seed of TestSimulatedHosts")
	simSeeds = flag.Uint64("sim.seeds", 0, "the number of seeds of TestSimulatedHosts")
)

// TestSimulatedHosts lets hosts join, fail and leave in any order, with reused names and copied disks. The roles must
// follow the hosts, a removed host must learn of its removal, and a copy must get nothing while its original runs.
func TestSimulatedHosts(t *testing.T) {
	reached := map[string]int{}
	events := []string{"promote", "hand over the replica", "reuse the name", "refuse the removed", "refuse the copy", "refuse the move"}
	seeds := cmp.Or(*simSeeds, testsize.Pick[uint64](300, 30))
	for seed := *simFirst; seed < *simFirst+seeds; seed++ {
		w := newWorld(seed, flaws{})
		if err := w.run(); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(w.log, "\n"))
		}
		for _, event := range events {
			if slices.ContainsFunc(w.log, func(line string) bool { return strings.HasPrefix(line, event) }) {
				reached[event]++
			}
		}
	}
	if t.Log(reached); seeds >= 300 && len(reached) < len(events) {
		t.Errorf("the seeds reached only %v", reached)
	}
}

// TestSimulationFindsEarlierFaults puts each rule of release 0.5.0 back.
func TestSimulationFindsEarlierFaults(t *testing.T) {
	f := func(old flaws, want string) {
		t.Helper()
		for seed := range uint64(300) {
			if err := newWorld(seed, old).run(); err != nil && strings.Contains(err.Error(), want) {
				t.Logf("%+v, seed %d: %v", old, seed, err)
				return
			}
		}
		t.Errorf("no seed finds %q with %+v", want, old)
	}
	f(flaws{fixedRoles: true}, "hosts have only")
	f(flaws{removedByName: true}, "does not learn of its removal")
	f(flaws{sessionDecides: true}, "takes the session")
	f(flaws{freeMoves: true}, "takes the address")
}

func (w *world) run() error {
	w.found()
	for range 25 {
		w.disturb()
		w.steps([]int{0, 1, 2, 6, 15}[w.rand.IntN(5)])
	}
	w.note("settle")
	for _, m := range w.machines {
		if m.original != nil {
			w.stop(m)
		} else if !m.up {
			w.boot(m)
		}
	}
	w.steps(50)
	return errors.Join(w.fault, w.checkRoles(""))
}

func (w *world) disturb() {
	m := w.machines[w.rand.IntN(len(w.machines))]
	switch event := w.rand.IntN(12); {
	case event < 3:
		w.join(fmt.Sprint("gw-", w.rand.IntN(6)))
	case event < 6:
		w.remove(m.name)
	case event == 6:
		w.stop(m)
	case event < 9 && !m.up && m.original == nil:
		w.boot(m)
	case event == 9 && m.connected && m.original == nil:
		w.note("copy the disk of %s", m.name)
		clone := *m
		clone.original, clone.moves = m, w.rand.IntN(2) == 0
		w.machines = append(w.machines, &clone)
		w.boot(&clone)
	case event > 9:
		w.elect()
	}
}

// remove does what pushctl nodes remove does.
func (w *world) remove(name string) {
	host, joined := w.state.Trust().Hosts[name]
	if !joined || !w.removable(name) {
		return
	}
	hosts := w.hosts()
	wellSpared := len(roles.Spares(hosts)) > 0 && w.checkRoles("") == nil && !slices.ContainsFunc(hosts, func(h roles.Host) bool { return !h.Running })
	if w.session(name) != nil {
		for tries := 0; w.handOver(name); tries++ {
			if w.steps(1); tries == 50 {
				w.note("give up the removal of %s", name)
				return
			}
		}
	}
	if err := w.checkRoles(name); wellSpared && len(hosts) > keeperapi.FleetKeepers && err != nil {
		w.fail("%s leaves before a spare has taken over: %v", name, err)
	}
	if !w.removable(name) {
		return
	}
	w.note("remove %s", name)
	w.apply(state.OpRemove, state.Removal{Node: name})
	delete(w.registered, name)
	for _, m := range w.machines {
		m.connected = m.connected && m.hash != host.Hash
	}
}

func (w *world) removable(name string) bool {
	_, no := storeplan.Removal(w.record, w.fleet(), name)
	return no == nil && w.hasMajority("") && w.hasMajority(name)
}

// handOver takes one step, and reports whether more are pending.
func (w *world) handOver(name string) bool {
	pending := roles.Pending(w.hosts(), name)
	if w.promote(name); len(pending) > 0 {
		return true
	}
	next, pending := storeplan.HandOver(w.record, w.fleet(), name)
	if next != w.record {
		w.note("hand over the replica of %s", name)
	}
	w.record = next
	return len(pending) > 0
}

// checkRoles requires that the hosts other than the leaving one have as many keepers and full replicas as they can.
func (w *world) checkRoles(leaving string) error {
	hosts, keepers, replicas, store := 0, 0, 0, w.record.Of("")
	for _, h := range w.hosts() {
		if h.Name == leaving {
			continue
		}
		if hosts++; h.Voter {
			keepers++
		}
		if r, holds := store.On(h.Name); holds && r.Filling == 0 && r.From == "" && store.Source == "" {
			replicas++
		}
	}
	switch {
	case keepers < min(hosts, 3) || replicas < 1 || hosts >= 3 && replicas < 3:
		return fmt.Errorf("%d hosts have only %d keepers and %d replicas: %+v", hosts, keepers, replicas, store)
	case store.Generation != 1:
		return fmt.Errorf("the store was replaced: %+v", store)
	}
	return nil
}
