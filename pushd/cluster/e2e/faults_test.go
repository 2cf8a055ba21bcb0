//go:build e2e

package e2e

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

const (
	isolationTimeout = 18 * time.Second // an isolated node sends a gap
	resendTimeout    = 30 * time.Second // an entry node stops resending
)

// timeouts are the default timeouts that a fault can outlast, in ascending order.
func timeouts() []time.Duration {
	return []time.Duration{
		time.Second / 2,  // a link takes a detour
		time.Second,      // a fleet-wide query gives a node up
		2 * time.Second,  // publish.wait
		3 * time.Second,  // link.silence_max
		5 * time.Second,  // inbox.timeout
		7 * time.Second,  // the members of a failed node leave
		10 * time.Second, // the lease
		isolationTimeout,
		resendTimeout,
	}
}

// mishaps are the faults by kind. Each returns the function that ends it.
func (f *fleet) mishaps() map[string]func(*node) (undo func()) {
	cut := func(from, to *node) func() {
		f.lan.Cut(from.id, to.id)
		return func() { f.lan.Join(from.id, to.id) }
	}
	next := func(n *node) *node { return f.nodes[(slices.Index(f.nodes, n)+1)%len(f.nodes)] }
	return map[string]func(*node) (undo func()){
		"kill":        func(n *node) func() { n.proc.Kill(); return n.run },
		"pause":       func(n *node) func() { n.proc.Pause(); return n.proc.Resume },
		"restart":     func(n *node) func() { n.proc.Term(n.t); return n.run },
		"upgrade":     func(n *node) func() { n.upgrade(); return func() {} },
		"fill disk":   func(n *node) func() { return testlan.Fill(n.t, n.state) },
		"unplug":      func(n *node) func() { f.lan.Unplug(n.id); return func() { f.lan.Plug(n.id) } },
		"keepers":     func(*node) func() { f.keepers.Stop(0); return func() { f.keepers.Run(0) } },
		"one-way cut": func(n *node) func() { return cut(n, next(n)) },
		"cut": func(n *node) func() {
			there, back := cut(n, next(n)), cut(next(n), n)
			return func() { there(); back() }
		},
	}
}

// fault is a mishap of a node, with times from the start of its round.
type fault struct {
	kind     string
	node     int
	from, to time.Duration
}

// round is a set of overlapping faults, after which the fleet must recover.
type round struct {
	faults     []fault
	changeAt   time.Duration // when the shared state is changed
	broadcasts bool          // a missed broadcast justifies every gap, so most rounds have none
}

func (r round) length() (longest time.Duration) {
	for _, f := range r.faults {
		longest = max(longest, f.to)
	}
	return longest
}

// failsOver reports whether a node fails for so long that the others take over its partitions.
func (r round) failsOver() bool {
	return slices.ContainsFunc(r.faults, func(f fault) bool {
		return slices.Contains([]string{"kill", "pause", "unplug"}, f.kind) && f.to-f.from > 4*time.Second
	})
}

// drawLength returns a duration shortly before or after a timeout that is at most longest.
func drawLength(r *rand.Rand, longest time.Duration) time.Duration {
	all := timeouts()
	count, _ := slices.BinarySearch(all, longest+1)
	percent := []int{70, 110}[r.IntN(2)] + r.IntN(25)
	return all[r.IntN(max(1, count))] * time.Duration(percent) / 100
}

// drawRound returns the fault of one node, which can overlap with the fault of another node, and with dead keepers.
func drawRound(r *rand.Rand, nodes int, longest time.Duration) round {
	kinds := []string{"kill", "kill", "pause", "pause", "unplug", "unplug", "restart", "upgrade", "fill disk", "cut", "one-way cut"}
	victims := r.Perm(nodes)
	draw := func(node int, from time.Duration) fault {
		f := fault{kinds[r.IntN(len(kinds))], node, from, from + drawLength(r, longest-from)}
		if f.kind == "upgrade" { // it ends by itself
			f.to = from
		}
		return f
	}
	first := draw(victims[0], 0)
	during := func() time.Duration { return first.to * time.Duration(r.IntN(100)) / 100 }
	drawn := round{changeAt: during(), broadcasts: r.IntN(4) == 0}
	if r.IntN(3) == 0 {
		from := during() * time.Duration(r.IntN(2))
		drawn.faults = append(drawn.faults, fault{kind: "keepers", from: from, to: first.to + drawLength(r, first.to/2)})
	}
	drawn.faults = append(drawn.faults, first)
	if r.IntN(3) == 0 {
		drawn.faults = append(drawn.faults, draw(victims[1], during()))
	}
	return drawn
}

// inject runs the faults of a round, and calls change in between.
func (c *crowd) inject(r round, change func()) {
	type step struct {
		at time.Duration
		do func()
	}
	var steps []step
	for _, f := range r.faults {
		alone := !slices.ContainsFunc(r.faults, func(other fault) bool { return other != f && other.kind != "keepers" })
		var end func()
		steps = append(steps, step{f.from, func() { end = c.beginFault(f, alone) }}, step{f.to, func() { end() }})
	}
	steps = append(steps, step{r.changeAt, change})
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	var now time.Duration
	for _, s := range steps {
		<-time.After(s.at - now)
		now = s.at
		s.do()
	}
}

// beginFault returns the function that ends the fault. alone says that no other node has a fault in this round.
func (c *crowd) beginFault(f fault, alone bool) (end func()) {
	began := c.monitor.now()
	c.fleet.t.Logf("%s (%v): %s, node %d, for %v", time.Now().UTC().Format("15:04:05.000"), began.Round(time.Millisecond), f.kind, f.node, f.to-f.from)
	undo := c.fleet.mishaps()[f.kind](c.fleet.nodes[f.node])
	return func() {
		undo()
		failure := testdelivery.Failure{Node: f.node, From: began, To: c.monitor.now()}
		switch {
		case f.kind == "unplug": // the monitor's socket still works
			c.monitor.record(failure)
		case f.kind == "upgrade": // on a busy machine, the switch can outlast link.silence_max
			c.monitor.suspect(failure)
			c.h.upgrades = append(c.h.upgrades, testdelivery.Upgrade{Node: f.node, From: failure.From, To: failure.To})
		case strings.HasSuffix(f.kind, "cut") && !alone: // there may be no detour
			c.monitor.suspect(failure)
			failure.Node = (f.node + 1) % len(c.fleet.nodes)
			c.monitor.suspect(failure)
		}
	}
}

func TestRoundsCoverBothSidesOfEveryTimeout(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var lengths []time.Duration
	overlaps, kinds := map[int]bool{}, map[string]bool{}
	for range 200 {
		faults := drawRound(r, 3, time.Minute).faults
		overlaps[len(faults)] = true
		for _, f := range faults {
			lengths = append(lengths, f.to-f.from)
			kinds[f.kind] = true
		}
	}
	for _, timeout := range timeouts() {
		before := slices.ContainsFunc(lengths, func(d time.Duration) bool { return timeout*2/3 < d && d < timeout })
		after := slices.ContainsFunc(lengths, func(d time.Duration) bool { return timeout < d && d < timeout*3/2 })
		if !before || !after {
			t.Errorf("faults that end shortly before %v: %t, shortly after: %t", timeout, before, after)
		}
	}
	if len(overlaps) != 3 || len(kinds) != len(new(fleet).mishaps()) {
		t.Errorf("faults at once: %v; kinds: %v", overlaps, kinds)
	}
}
