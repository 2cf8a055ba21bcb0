package routing

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
	"github.com/pushfleet/pushfleet/pushd/cluster/link"
	"github.com/pushfleet/pushfleet/pushd/cluster/partition"
	"github.com/pushfleet/pushfleet/pushd/cluster/view"
)

// The code for logins and positions imports this package, so only the external test package can run it. This file
// has all that it needs from the simulator.

// SimGateway is the part of a simulated process that has clients.
type SimGateway interface {
	Deliver(Ticket, []Message)
	Missed(func(partition.Name) bool)
	ReadReplay(Ticket, []byte)
	SetLinks(map[string]*link.Link)
	Tick()
	// Settle does the work that earlier calls have caused.
	Settle()
	// Drain is the clients' part of a graceful stop.
	Drain(then func())
	Stop()
}

// SimWorkload replaces the plain receivers.
type SimWorkload interface {
	Start(*SimProcess) SimGateway
	// Act makes a client or a publisher do something.
	Act()
	// Finish connects all clients. It is repeated until it reports that they are up to date.
	Finish() (done bool)
	// Close adds the clients to a history.
	Close(*testdelivery.History)
}

type (
	SimCluster = cluster
	SimProcess = process
)

func (c *cluster) Now() time.Duration                  { return c.now() }
func (c *cluster) Seed() uint64                        { return c.script.seed }
func (c *cluster) Rand() *rand.Rand                    { return c.rand }
func (c *cluster) After(d time.Duration, do func())    { c.clock.after(d, do) }
func (c *cluster) Problem(format string, args ...any)  { c.problem(format, args...) }
func (c *cluster) Reach(state string, reached bool)    { c.reach(state, reached) }
func (p *process) Do(f func())                         { p.do(f) }
func (p *process) Poll(holds func() bool, then func()) { p.await(time.Hour, holds, then) }
func (p *process) Index() int                          { return p.run.machine.index }
func (p *process) Self() Member                        { return p.self.Member }
func (p *process) View() *view.View                    { return p.view }

// Ready reports whether a process has met the other nodes, and is not stalled or about to stop.
func (p *process) Ready() bool {
	return p.gateway.serving() && !p.leaving && !p.c.has("stall", p.run.machine)
}

// ReachesStore puts the store beside the keepers.
func (p *process) ReachesStore() bool {
	return !slices.ContainsFunc(p.c.active, func(f fault) bool { return f.kind != "unlist" && f.blocksKeepers(p.Index()) })
}

// Send publishes an ordinary message, unless the script has no publishers on this node.
func (p *process) Send(to partition.Name, body func(number int) []byte) {
	if p.c.script.publishers != "healthy" || p.c.script.healthy(p.run.machine) {
		p.do(func() { p.publish(to, 1, body) })
	}
}

// RecordStored adds a confirmed stored message to the history, and returns its number.
func (p *process) RecordStored(to partition.Name) int {
	c := p.c
	c.messages = append(c.messages, &published{number: len(c.messages), entry: p, to: to, at: p.Now(), answeredAt: p.Now(), answered: true, success: true, stored: true})
	return len(c.messages) - 1
}

// syncClock advances the virtual time of package synctest, which the code of a workload reads.
func (c *cluster) syncClock() {
	if c.workload != nil {
		time.Sleep(c.now() - c.syncedAt)
		c.syncedAt = c.now()
	}
}

// drawWorkloadScript has more graceful stops than drawScript, and nodes that join. It has no upgrades, because the
// simulator cannot hand connections to another process.
func drawWorkloadScript(seed uint64) script {
	s, r := drawScript(seed), rand.New(rand.NewPCG(seed, 4))
	for i, f := range s.faults {
		if f.kind == "upgrade" {
			s.faults[i].kind = "restart"
		}
	}
	switch r.IntN(16) {
	case 0, 1:
		s.faults = []fault{{at: 2 * time.Second, length: time.Duration(3+r.IntN(3)) * time.Second, kind: "restart", node: r.IntN(s.nodes)}}
	case 2:
		s.nodes = max(s.nodes, 4)
		change := fault{at: time.Duration(r.IntN(12)) * time.Second, kind: "join", node: 1}
		if r.IntN(2) == 0 {
			change.kind, change.length = "crash", 3*lease
		}
		s.faults = []fault{{length: 3 * lease, kind: "unlist"}, change}
	}
	return s
}

// simulateWith runs a script with a workload. It must be called in a bubble of package synctest.
func (s script) simulateWith(workload func(*cluster) SimWorkload) *cluster {
	c := newCluster(s)
	c.syncedAt = c.now()
	c.workload = workload(c)
	c.boot()
	end := s.end() + 2*time.Second
	c.every(100*time.Millisecond, func() bool {
		c.workload.Act()
		if t := c.now() - faultsBegin; s.publishers == "busy" && t > 3*time.Second && t < 10*time.Second {
			for i := range 5 {
				c.clock.after(time.Duration(i+1)*17*time.Millisecond, c.workload.Act)
			}
		}
		return c.now() < faultsBegin+end
	})
	c.clock.run(end + time.Second)
	c.awaitRest()
	for waited := time.Duration(0); waited < gapMax && !c.workload.Finish(); waited += time.Second {
		c.clock.run(time.Second)
	}
	c.clock.run(2*silence + time.Second) // the search of a group log may first wait for the round that is running
	c.awaitRest()                        // a round of offers to a standby can begin at any time
	h := &testdelivery.History{Nodes: len(c.machines), GapMax: gapMax, Messages: c.recordMessages(), Failures: c.failures(), Takeovers: s.takeovers()}
	for i := range h.Messages {
		m := &h.Messages[i]
		m.Answered = cmp.Or(c.messages[i].answeredAt, c.now())
		if m.Outcome == testdelivery.Partial { // its marker cannot follow a client that moves
			m.Outcome = testdelivery.Unknown
		}
	}
	if why := c.unrest(); why != "" {
		c.problem("not at rest: %s", why)
	}
	c.syncClock()
	c.workload.Close(h)
	c.problems = append(c.problems, h.Check().Problems...)
	return c
}

// isOrderly reports whether a fault is a join or a graceful stop that meets no other fault.
func (s script) isOrderly(f fault) bool {
	return len(s.faults) == 1 && (f.kind == "join" || f.kind == "restart")
}

// takeovers has the time of each fault between nodes. For a node that stops or starts, only the first seconds after
// that count, or the time until the keepers have noticed a node that has lost them.
func (s script) takeovers() (all []testdelivery.Takeover) {
	add := func(from, to time.Duration) {
		all = append(all, testdelivery.Takeover{From: faultsBegin + from, To: faultsBegin + to + 3*silence})
	}
	for _, f := range s.faults {
		if (f.kind == "crash" || f.kind == "restart") && f.length > lease-silence { // the keepers remove the node
			add(f.at+lease, f.at+lease)
		}
		for _, end := range []time.Duration{f.at + f.length, f.at + f.length + silence} { // a stop delays the next start
			if back := s.keepersBack(end); f.kind != "keepers" && f.length > lease-silence && back > end {
				add(back, back) // only the keepers bring a removed node back
			}
		}
		switch {
		case f.kind == "keepers":
		case s.isOrderly(f): // only the start counts
			add(f.at+f.length, f.at+f.length)
		case f.kind == "unlist":
			if len(s.faults) > 1 {
				add(f.at, f.at+min(f.length, lease))
				add(f.at+f.length, f.at+f.length)
			}
		case f.kind == "crash" || f.kind == "restart" || f.kind == "join":
			add(f.at, f.at)
			add(f.at+f.length, f.at+f.length+silence)
		default:
			add(f.at, f.at+f.length)
		}
	}
	return all
}

// keepersBack returns the first time at which the keepers run, from a given time on.
func (s script) keepersBack(at time.Duration) time.Duration {
	for _, f := range s.faults {
		if f.kind == "keepers" && f.at <= at {
			at = max(at, f.at+f.length)
		}
	}
	return at
}

func (c *cluster) failures() (all []testdelivery.Failure) {
	s := c.script
	for _, f := range s.faults {
		if s.isOrderly(f) || f.kind == "join" {
			continue
		}
		for _, m := range c.machines {
			if f.affects(m.index) {
				all = append(all, testdelivery.Failure{Node: m.index, From: faultsBegin + f.at, To: c.now(), Long: len(s.faults) > 1 || f.length >= lease*3/4})
			}
		}
	}
	return all
}

// CheckWorkload runs the seeds of the flags with a workload.
func CheckWorkload(t *testing.T, workload func(*cluster) SimWorkload) {
	checkScripts(t, cmp.Or(*simClientSeeds, testsize.Pick[uint64](4, 1)), drawWorkloadScript, func(s script) *cluster { return s.simulateWith(workload) })
}

// RunWorkload returns the problems of the script in a file.
func RunWorkload(t *testing.T, file string, workload func(*cluster) SimWorkload) []string {
	return readScript(t, file).simulateWith(workload).problems
}

// CrashAt is when a node of RunCrash crashes.
const CrashAt = faultsBegin + 8*time.Second

// RunCrash returns the problems of a seed in which one node crashes. bug is a key of StandbyBugs, or empty.
func RunCrash(seed uint64, bug string, workload func(*cluster) SimWorkload) []string {
	r := rand.New(rand.NewPCG(seed, 5))
	s := script{seed: seed, nodes: 3 + r.IntN(3), publishers: "healthy"}
	s.faults = []fault{{at: CrashAt - faultsBegin, length: time.Duration(2+r.IntN(20)) * time.Second, kind: "crash", node: r.IntN(s.nodes)}}
	return s.simulateWith(func(c *cluster) SimWorkload {
		c.bug = StandbyBugs()[bug]
		return workload(c)
	}).problems
}

// RunStops restarts all nodes gracefully, one after the other, and returns the problems.
func RunStops(seed uint64, workload func(*cluster) SimWorkload) []string {
	r := rand.New(rand.NewPCG(seed, 7))
	s := script{seed: seed, nodes: 2 + r.IntN(2), publishers: "all"}
	for node := range s.nodes {
		s.faults = append(s.faults, fault{at: time.Duration(2+6*node) * time.Second, length: 3 * time.Second, kind: "restart", node: node})
	}
	return s.simulateWith(workload).problems
}

// StandbyBugs disable one mechanism of the standbys each.
func StandbyBugs() map[string]func(*Node) {
	return map[string]func(*Node){
		"no offers": func(n *Node) {
			for _, p := range n.sorted {
				p.offers = nil
			}
		},
		"no subscription": func(n *Node) {
			for _, p := range n.owner.parts.all {
				p.subscribers = slices.DeleteFunc(p.subscribers, func(s subscriber) bool { return s.onlyHolds })
			}
		},
	}
}

// CheckFaultAndCrash runs seeds in which a node misses messages, and then another one crashes.
func CheckFaultAndCrash(t *testing.T, workload func(*cluster) SimWorkload) {
	draw := func(seed uint64) script {
		r := rand.New(rand.NewPCG(seed, 6))
		s := script{seed: seed, nodes: 3 + r.IntN(3), publishers: "busy"}
		kind, node := []string{"unlink", "isolate", "stall", "crash", "restart"}[r.IntN(5)], r.IntN(s.nodes)
		first := fault{at: 3 * time.Second, length: time.Duration(2000+r.IntN(4000)) * time.Millisecond, kind: kind, node: node}
		second := fault{at: first.at + time.Duration(r.IntN(9000))*time.Millisecond, length: 5 * time.Second, kind: "crash", node: (node + 1) % s.nodes}
		s.faults = []fault{first, second}
		return s
	}
	checkScripts(t, cmp.Or(*simClientSeeds, testsize.Pick[uint64](4, 1)), draw, func(s script) *cluster { return s.simulateWith(workload) })
}

// ClientSeeds returns the seeds that the flags select.
func ClientSeeds() (first, count uint64) {
	return *simFirst, cmp.Or(*simClientSeeds, testsize.Pick[uint64](6, 2))
}
