package routing

import (
	"cmp"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

var (
	simFirst = flag.Uint64("sim.first", 0, "the first seed")
	simBug   = flag.String("sim.bug", "", "a bug to plant in TestSimulatedSeeds")
	simNodes = flag.Int("sim.nodes", 0, "the number of nodes of TestLargeFleet")
	simSeeds = flag.Uint64("sim.seeds", 0, "the number of seeds of TestSimulatedSeeds")

	simClientSeeds = flag.Uint64("sim.clientseeds", 0, "the number of seeds of TestSimulatedClients")
)

func seedCount() uint64 { return cmp.Or(*simSeeds, testsize.Pick[uint64](24, 4)) }

func TestSimulatedSeeds(t *testing.T) { checkSeeds(t, seedCount(), 0) }

// Fleets of more than unpacedMembers nodes collect changes before they move partitions.
func TestSimulatedSeedsInAPacedFleet(t *testing.T) {
	checkSeeds(t, max(1, seedCount()/20), unpacedMembers+2)
}

func checkSeeds(t *testing.T, seeds uint64, moreNodes int) {
	bug := plantedBugs()[*simBug]
	draw := func(seed uint64) script {
		s := drawScript(seed)
		s.nodes += moreNodes
		return s
	}
	checkScripts(t, seeds, draw, func(s script) *cluster { return s.simulate(bug) })
}

func checkScripts(t *testing.T, seeds uint64, draw func(seed uint64) script, simulate func(script) *cluster) {
	reached, failures := map[string]int{}, 0
	for seed := *simFirst; seed < *simFirst+seeds && failures < 10; seed++ {
		c := simulate(draw(seed))
		for state := range c.reached {
			reached[state]++
		}
		if len(c.problems) > 0 {
			failures++
			problem := c.problems[0]
			s := c.script.shrink(func(s script) bool {
				problems := simulate(s).problems
				if len(problems) > 0 {
					problem = problems[0]
				}
				return len(problems) > 0
			})
			t.Errorf("%s\n%v", problem, s)
		}
	}
	for _, state := range slices.Sorted(maps.Keys(reached)) {
		t.Logf("%6d seeds: %s", reached[state], state)
	}
}

func readScript(t *testing.T, file string) script {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	s, err := parseScript(string(text))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return s
}

func TestSimulatedScripts(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			if c := readScript(t, file).simulate(nil); len(c.problems) > 0 {
				t.Error(strings.Join(c.problems, "\n"))
			}
		})
	}
}

// plantedBugs disable one mechanism each. The keys name the scripts that depend on the mechanism.
func plantedBugs() map[string]func(*Node) {
	eachPeer := func(corrupt func(*peer)) func(*Node) {
		return func(n *Node) {
			for _, p := range n.sorted {
				corrupt(p)
			}
		}
	}
	return map[string]func(*Node){
		"resend": func(n *Node) {
			for _, q := range n.requests.open {
				if q.flight != nil {
					q.flight.of.at = -time.Hour // too old to be sent again
				}
			}
		},
		"repeats": func(n *Node) { clear(n.gateway.repeats) },
		"markers": eachPeer(func(p *peer) { p.markers = markers{} }),
		"bypass":  eachPeer(func(p *peer) { clear(p.bypassed) }),
		"flood":   func(n *Node) { n.owner.steadyFor = func(now time.Duration) time.Duration { return now } },
		"isolation": func(n *Node) {
			if i := n.isolation.episode; i != nil {
				*i = episode{strangers: i.strangers, dropped: i.dropped, began: n.host.Now(), lastAt: i.lastAt}
			}
		},
		"group-order": func(n *Node) {
			for _, f := range n.owner.postponed {
				f.from.postponed = false
				n.owner.fanOut(f)
			}
			n.owner.postponed = nil
		},
	}
}

// The checker must find each bug, in the same way on each run.
func TestSimulatorFindsPlantedBugs(t *testing.T) {
	for name, bug := range plantedBugs() {
		s := readScript(t, "testdata/"+name+".txt")
		found := s.simulate(bug).problems
		if len(found) == 0 {
			t.Errorf("the bug in %q was not found; if the timing of the protocol has changed, get a new script with -sim.bug", name)
		}
		if name == "resend" && !slices.Equal(found, s.simulate(bug).problems) {
			t.Error("two runs of one script differ")
		}
	}
}
