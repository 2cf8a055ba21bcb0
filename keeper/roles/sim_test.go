package roles_test

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/keeper/roles"
	"github.com/pushfleet/pushfleet/keeper/state"
)

var (
	simFirst = flag.Uint64("sim.first", 0, "the first seed of TestSimulatedHosts")
	simSeeds = flag.Uint64("sim.seeds", 0, "the number of seeds of TestSimulatedHosts")
)

// TestSimulatedHosts lets hosts join, fail and leave in any order, with overlapping joins and removals, reused names
// and copied disks. The roles must follow the hosts, no store may need a spare or a gateway, a removed host must learn of
// its removal, and a copy must get nothing while its original runs.
func TestSimulatedHosts(t *testing.T) {
	reached := map[string]int{}
	events := []string{"promote", "move a replica with 1", "move a replica with 2", "cancel", "survive", "reuse the name", "refuse the removed", "refuse the copy", "refuse the move"}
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

// TestSimulationFindsEarlierFaults puts each rule of earlier releases back.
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
	f(flaws{twoPlanners: true}, "is needed")
	f(flaws{twoPlanners: true}, "gets a role as leaving")
	f(flaws{removedByName: true}, "does not learn of its removal")
	f(flaws{sessionDecides: true}, "takes the session")
	f(flaws{freeMoves: true}, "takes the address")
}

func (w *world) run() error {
	w.found()
	for i := range w.rand.IntN(6) {
		w.join(fmt.Sprint("gw-", 5-i), false)
	}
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
	for range 20 {
		if w.steps(10); len(roles.Next(w.fleet()).Pending) == 0 && w.checkSettled() == nil {
			break
		}
	}
	return errors.Join(w.fault, w.checkSettled())
}

func (w *world) disturb() {
	m := w.machines[w.rand.IntN(len(w.machines))]
	switch event := w.rand.IntN(13); {
	case event < 3:
		w.join(fmt.Sprint("gw-", w.rand.IntN(8)), w.rand.IntN(5) == 0)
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
	case event == 12:
		w.cancel(m)
	case event > 9:
		w.elect()
	}
}

// remove does what pushctl nodes remove does, and never waits.
func (w *world) remove(name string) {
	t, f := w.state.Trust(), w.fleet()
	_, no := roles.StoreRemoval(f, name)
	switch shown := t.ShownStates(w.record)[name]; {
	case shown == "" || !w.hasMajority("") || roles.CheckMajority(f.Raft, name) != nil:
	case shown == keeperapi.HostMember && f.Connected(name) && (no == nil || f.Leaving != nil):
		w.note("begin the removal of %s", name)
		roster := t.Roster
		roster.Leaving = append(slices.Clone(roster.Leaving), state.Departure{Hash: t.Hosts[name].Hash, Remove: true})
		w.apply(state.OpDocument, state.RosterDocument(roster, ""))
	case no == nil && (shown != keeperapi.HostLeaving || !f.Connected(name)):
		w.removeNow(name)
	}
}

func (w *world) cancel(m *machine) {
	t := w.state.Trust()
	if d, leaving := t.Departure(m.name); leaving && w.hasMajority("") {
		w.note("cancel the removal of %s", m.name)
		roster := t.Roster
		roster.Leaving = slices.DeleteFunc(slices.Clone(roster.Leaving), func(other state.Departure) bool { return other.Hash == d.Hash })
		w.apply(state.OpDocument, state.RosterDocument(roster, ""))
	}
}

func (w *world) removeNow(name string) {
	w.note("remove %s", name)
	hash := w.state.Trust().Hosts[name].Hash
	w.apply(state.OpRemove, state.Removal{Node: name})
	delete(w.registered, name)
	for _, m := range w.machines {
		m.connected = m.connected && m.hash != hash
	}
}
