package routing_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/pushd/cluster/routing"
)

// settled is a workload whose clients rarely move, so that only their node and its standby have their logs. Each
// client has a mailbox, a private group and a room. Some never get a message, and some stay away for a long time.
type settled struct {
	*workload
	idle   []*client
	backAt map[*client]time.Duration
	// No client logs in from calmFrom to calmUntil, because its standby needs a moment to learn its positions.
	calmFrom, calmUntil time.Duration
	longest             time.Duration // absence
	gapsAreProblems     bool
}

func newSettled(c *routing.SimCluster, plain func(*routing.SimCluster) routing.SimWorkload) *settled {
	w := &settled{workload: plain(c).(*workload), backAt: map[*client]time.Duration{}, longest: 15 * time.Second}
	w.clients = nil
	rooms := []string{w.name(true, "hall"), w.name(true, "lobby")}
	for i := range 8 {
		cl := &client{user: w.name(false, fmt.Sprint("user", i)), member: w.name(true, fmt.Sprint("own", i)), subscribed: w.name(true, fmt.Sprint("solo", i))}
		if i < 4 {
			cl.subscribed = rooms[i/2]
		}
		if i >= 6 {
			w.idle = append(w.idle, cl)
		}
		if i%2 == 0 { // the others have one position, like an EventSource
			cl.positions, cl.stale = map[string]string{"": "", cl.member: ""}, map[string]bool{}
		}
		w.clients = append(w.clients, cl)
	}
	return w
}

func (w *settled) Act() {
	now := w.Now()
	for _, cl := range w.clients {
		if now >= w.backAt[cl] && (now < w.calmFrom || now >= w.calmUntil) {
			w.connect(cl, w.pick())
		}
	}
	cl, g := w.clients[w.Rand().IntN(len(w.clients))], w.pick()
	switch n := w.Rand().IntN(100); {
	case g == nil || !w.allPlaced():
	case n < 6 && cl.current != nil && cl.current.greeted && now > cl.current.record.From+time.Second:
		cl.current.leave(0)
		w.backAt[cl] = now + w.upTo(w.longest)
	case slices.Contains(w.idle, cl):
	case n < 10 && w.Seed()%2 == 0:
		w.publish(g, true, "")
	case n < 35:
		w.send(g, false, cl.user)
	case n < 50:
		w.send(g, true, cl.member)
	case n < 65:
		w.send(g, true, cl.subscribed)
	case n < 70:
		w.storeFor(g, false, cl.user)
	}
}

func (w *settled) allPlaced() bool {
	return !slices.ContainsFunc(w.clients, func(cl *client) bool { return len(cl.history) == 0 || cl.history[0].From > w.Now()-time.Second })
}

func (w *settled) Close(h *testdelivery.History) {
	for _, cl := range w.clients {
		for _, c := range cl.history {
			if at := slices.IndexFunc(c.Frames, func(f testdelivery.Frame) bool { return f.Gap }); at >= 0 && w.gapsAreProblems {
				w.Problem("gap: %s on node %d at %v", cl.user, c.Node, c.Frames[at].At)
			}
		}
	}
	w.workload.Close(h)
}

func runCrash(plain func(*routing.SimCluster) routing.SimWorkload, seed uint64, bug string) []string {
	return routing.RunCrash(seed, bug, func(c *routing.SimCluster) routing.SimWorkload {
		w := newSettled(c, plain)
		w.calmFrom, w.calmUntil, w.gapsAreProblems = routing.CrashAt-time.Second, routing.CrashAt, true
		return w
	})
}

func TestSimulatedCrashCostsNoMessageAndNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := workloads()
		first, count := routing.ClientSeeds()
		for seed := first; seed < first+count; seed++ {
			if problems := runCrash(plain, seed, ""); len(problems) > 0 {
				t.Errorf("seed %d: %s", seed, problems[0])
			}
		}
	})
}

func TestSimulatedStopsCostAbsentClientsNoMessageAndNoGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := workloads()
		workload := func(c *routing.SimCluster) routing.SimWorkload {
			w := newSettled(c, plain)
			w.gapsAreProblems = true
			return w
		}
		first, count := routing.ClientSeeds()
		for seed := first; seed < first+count; seed++ {
			if problems := routing.RunStops(seed, workload); len(problems) > 0 {
				t.Errorf("seed %d: %s", seed, problems[0])
			}
		}
	})
}

func TestSimulatorFindsPlantedBugsOfStandbys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := workloads()
		for bug := range routing.StandbyBugs() {
			seed := uint64(0)
			for seed < 100 && len(runCrash(plain, seed, bug)) == 0 {
				seed++
			}
			if seed == 100 {
				t.Errorf("%q was not found", bug)
			}
		}
	})
}

func TestSimulatedSettledClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := workloads()
		workload := func(c *routing.SimCluster) routing.SimWorkload { return newSettled(c, plain) }
		routing.CheckWorkload(t, workload)
		routing.CheckFaultAndCrash(t, workload)
	})
}
