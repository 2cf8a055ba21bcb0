package routing

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// script is the input of a simulation. testdata/README.md describes its text form.
type script struct {
	seed       uint64
	nodes      int
	publishers string // "healthy", "all" or "busy"
	faults     []fault
}

type fault struct {
	at, length  time.Duration
	kind        string
	node, other int
}

func (f fault) blocks(from, to int) bool {
	switch f.kind {
	case "isolate", "unlink", "secede":
		return from == f.node || to == f.node
	case "cut":
		return from == f.node && to == f.other || from == f.other && to == f.node
	case "mute":
		return from == f.node && to == f.other
	case "deaf":
		return from == f.other && to == f.node
	case "split":
		return f.affects(from) != f.affects(to)
	}
	return false
}

func (f fault) blocksKeepers(node int) bool {
	if f.kind == "secede" {
		return node != f.node
	}
	return f.affects(node) && (f.kind == "isolate" || f.kind == "unlist" || f.kind == "stall" || f.kind == "split")
}

func (f fault) affects(node int) bool {
	return f.kind != "keepers" && node == f.node || f.kind == "split" && node == f.other || f.kind == "secede" || f.kind == "starve"
}

// joins reports whether a node is new, and starts only with its fault.
func (s script) joins(m *machine) bool {
	return slices.ContainsFunc(s.faults, func(f fault) bool { return f.kind == "join" && f.node == m.index })
}

func (c *cluster) has(kind string, m *machine) bool {
	return slices.ContainsFunc(c.active, func(f fault) bool { return f.node == m.index && f.kind == kind })
}

func (s script) healthy(m *machine) bool {
	return !slices.ContainsFunc(s.faults, func(f fault) bool { return f.affects(m.index) })
}

// drawScript makes overlapping faults, whose lengths lie on both sides of the timeouts.
func drawScript(seed uint64) script {
	kinds := []string{"crash", "crash", "stall", "stall", "isolate", "unlink", "cut", "mute", "deaf", "split", "lossy", "keepers", "unlist", "secede", "upgrade", "restart"}
	timeouts := []time.Duration{silence / 6, silence / 3, silence / 2, silence * 2 / 3, silence, silence, silence + view.LateAfter, 2 * silence, lease, silence + isolationMax(silence)}
	r := rand.New(rand.NewPCG(seed, 1))
	s := script{seed: seed, nodes: 2 + r.IntN(4), publishers: []string{"healthy", "all"}[r.IntN(2)]}
	victims, at := 1+r.IntN(s.nodes), time.Duration(0)
	for range 1 + r.IntN(4) {
		f := fault{at: at + time.Duration(r.IntN(500))*time.Millisecond, kind: kinds[r.IntN(len(kinds))], node: r.IntN(victims)}
		f.other = (f.node + 1 + r.IntN(s.nodes-1)) % s.nodes
		f.length = (timeouts[r.IntN(len(timeouts))] * time.Duration(750+r.IntN(550)) / 1000).Round(time.Millisecond)
		if f.kind == "split" && s.nodes < 4 { // the keepers stay with at least half of the nodes
			f.kind = "isolate"
		}
		s.faults = append(s.faults, f)
		at = f.at + (f.length * time.Duration(r.IntN(120)) / 100).Round(time.Millisecond)
	}
	return s
}

const (
	headFormat  = "seed %d nodes %d publishers %s\n"
	faultFormat = "at %d for %d %s %d %d\n"
)

func (s script) String() string {
	text := fmt.Sprintf(headFormat, s.seed, s.nodes, s.publishers)
	for _, f := range s.faults {
		text += fmt.Sprintf(faultFormat, f.at.Milliseconds(), f.length.Milliseconds(), f.kind, f.node, f.other)
	}
	return text
}

func parseScript(text string) (s script, err error) {
	for line := range strings.Lines(text) {
		switch {
		case strings.HasPrefix(line, "#"):
		case s.nodes == 0:
			_, err = fmt.Sscanf(line, headFormat, &s.seed, &s.nodes, &s.publishers)
		default:
			var f fault
			_, err = fmt.Sscanf(line, faultFormat, &f.at, &f.length, &f.kind, &f.node, &f.other)
			f.at, f.length = f.at*time.Millisecond, f.length*time.Millisecond
			s.faults = append(s.faults, f)
		}
		if err != nil {
			return s, fmt.Errorf("%q: %w", line, err)
		}
	}
	return s, nil
}

// shrink drops and shortens faults for as long as the script still fails.
func (s script) shrink(fails func(script) bool) script {
	for i, f := range s.faults {
		without, shorter := s, s
		without.faults = slices.Delete(slices.Clone(s.faults), i, i+1)
		if fails(without) {
			return without.shrink(fails)
		}
		shorter.faults = slices.Clone(s.faults)
		shorter.faults[i].length = (f.length / 2).Round(time.Millisecond)
		if f.length > time.Second && fails(shorter) {
			return shorter.shrink(fails)
		}
	}
	return s
}

// faultsBegin is the time 0 of a script.
const faultsBegin = time.Hour

// simulate runs a script and checks the result. bug may be nil.
func (s script) simulate(bug func(*Node)) *cluster {
	c := newCluster(s)
	c.bug = bug
	c.boot()
	end := s.end() + 2*time.Second
	interval := 60 * time.Millisecond
	if s.planned() { // a move takes only milliseconds
		interval, end = 2*time.Millisecond, min(end, 3*time.Second)
	}
	c.every(interval, func() bool {
		c.act()
		return c.now() < faultsBegin+end
	})
	c.clock.run(max(end, s.end()) + silence)
	c.awaitRest()
	c.check()
	return c
}

func newCluster(s script) *cluster {
	c := &cluster{script: s, rand: rand.New(rand.NewPCG(s.seed, 2)), listed: map[*machine]keeperapi.Peer{}, reached: map[string]bool{}}
	c.clock.now = faultsBegin - time.Second
	return c
}

// end returns when the last fault ends.
func (s script) end() (end time.Duration) {
	for _, f := range s.faults {
		end = max(end, f.at+f.length)
	}
	return end
}

func (c *cluster) awaitRest() {
	for waited := time.Duration(0); waited < 2*lease && c.unrest() != ""; waited += time.Second {
		c.clock.run(time.Second)
	}
}

// planned reports whether the script is a single upgrade or graceful restart.
func (s script) planned() bool {
	return len(s.faults) == 1 && (s.faults[0].kind == "upgrade" || s.faults[0].kind == "restart")
}

// boot starts the nodes, and schedules the faults.
func (c *cluster) boot() {
	for i := range c.script.nodes {
		c.machines = append(c.machines, &machine{index: i, name: fmt.Sprint("n", i)})
	}
	for _, m := range c.machines {
		for _, other := range c.machines {
			if other != m && !c.script.joins(m) && !c.script.joins(other) {
				m.peers = append(m.peers, keeperapi.Peer{ID: other.name, Address: other.name})
			}
		}
		if !c.script.joins(m) {
			c.start(m)
		}
	}
	c.every(time.Second/2, c.runKeepers)
	c.clock.run(time.Second / 2)
	if c.workload == nil {
		c.connectReceivers()
	}
	c.clock.run(time.Second / 2)
	for _, f := range c.script.faults {
		c.clock.after(f.at, func() { c.inject(f) })
	}
}

func (c *cluster) inject(f fault) {
	m := c.machines[f.node]
	p := m.process
	stop := func() {
		c.crash(m)
		c.clock.after(f.length, func() { c.start(m) })
	}
	switch {
	case f.kind == "join":
		c.start(m)
	case f.kind == "starve":
		c.starve(f)
	case f.kind == "crash" && p != nil:
		stop()
	case f.kind == "restart" && p != nil && p.self.owning:
		p.retire(func() {
			p.Leave()
			p.closeLinks(false, stop)
		})
	case f.kind == "upgrade" && p != nil && p.self.owning:
		p.retire(func() {
			state := p.Export()
			p.handedOver = true
			p.closeLinks(true, func() {
				m.process = nil
				c.clock.after(f.length/20, func() { c.startProcess(m, state) })
			})
		})
	default:
		c.active = append(c.active, f)
		c.clock.after(f.length, func() { c.heal(f) })
	}
}

// starve stalls all nodes again and again, as a machine does that is short of CPU.
func (c *cluster) starve(f fault) {
	for _, m := range c.machines {
		for at := time.Duration(0); at < f.length; {
			stall := fault{at: f.at + at, kind: "stall", node: m.index}
			stall.length = min(f.length-at, time.Duration(1+c.rand.IntN(100*f.other))*10*time.Millisecond)
			c.clock.after(at, func() { c.inject(stall) })
			at += stall.length + time.Duration(1+c.rand.IntN(600))*time.Millisecond
		}
	}
}

func (c *cluster) heal(f fault) {
	c.active = slices.DeleteFunc(c.active, func(other fault) bool { return other == f })
	if p := c.machines[f.node].process; p != nil {
		deferred := p.deferred
		p.deferred = nil
		for _, do := range deferred {
			p.do(do)
		}
	}
}
