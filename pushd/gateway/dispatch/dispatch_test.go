package dispatch

import (
	"flag"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/internal/testsupport/testsize"
)

func card(name, region string, weight float64) Card {
	return Card{Node: name, URLs: []string{name}, Region: region, Weight: weight}
}

var simNodes = flag.Int("sim.nodes", 200, "the number of nodes of TestSimulation, a multiple of 200")

// Each node has 10,000 clients and is in one of 5 regions; every hundredth node has twice or three
// times the weight.
func TestSimulation(t *testing.T) {
	testsize.SkipUnderRace(t)
	const regions = 5
	nodes, clients := *simNodes, *simNodes*10_000
	var cards []Card
	weights := map[string]float64{}
	for i := range nodes {
		c := card("gw-"+strconv.Itoa(i), strconv.Itoa(i*regions/nodes), 1)
		if i%100 == 0 {
			c.Weight = float64(2 + i/100%2)
		}
		cards, weights[c.Region] = append(cards, c), weights[c.Region]+c.Weight
	}
	lost := func(c Card) bool { return strings.HasSuffix(c.Node, "7") } // a tenth
	b, after := newBoard(cards), newBoard(slices.DeleteFunc(slices.Clone(cards), lost))
	got := map[*Card]float64{}
	for i := range clients {
		user, region := "u-"+strconv.Itoa(i), i%regions
		first := best(hash(user), b[region*nodes/regions:][:nodes/regions])[0] // pick, but for its spare in another region
		got[first]++
		if i%97 != 0 {
			continue
		}
		told, now := b.pick(user, first.Region, ""), after.pick(user, first.Region, "")[0]
		at := slices.IndexFunc(told[:2], func(c *Card) bool { return !lost(*c) })
		if told[0] != first || at >= 0 && told[at].Node != now.Node {
			t.Fatalf("%s was told %v and %v, after the loss %v", user, told[0], told[1], now)
		}
	}
	worst := 0.0
	for _, e := range b {
		worst = max(worst, math.Abs(got[e.Card]/(float64(clients/regions)*e.Weight/weights[e.Region])-1))
	}
	if t.Logf("the worst node is %.1f %% off its weight", 100*worst); worst > 0.05 {
		t.Fail()
	}
}

func TestShares(t *testing.T) {
	f := func(own Card, others []Card, region string, place int, want map[string]float64) {
		t.Helper()
		d := Dispatcher{Knobs: NewKnobs(knob.NewRegistry()), RetryMS: func() int64 { return 0 }}
		d.Set(own, others)
		got := map[string]float64{}
		for i := range 10_000 {
			urls := d.Away(strconv.Itoa(i))
			if a, _ := d.Where(strconv.Itoa(i), region); region != "away" {
				urls = a.URLs
			}
			got[urls[place]] += 1e-4
		}
		if !maps.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 0.02 }) {
			t.Errorf("%v, want %v", got, want)
		}
	}
	a, b, c, far := card("a", "eu", 1), card("b", "eu", 1), card("c", "eu", 1), card("far", "us", 1)
	with := func(c Card, load float64, conns int64) Card { c.Load, c.Conns = load, conns; return c }
	f(a, []Card{b, far}, "", 0, map[string]float64{"a": 0.5, "b": 0.5})
	f(a, []Card{b, c, far}, "", 2, map[string]float64{"far": 1})
	f(a, []Card{b, far}, "us", 0, map[string]float64{"far": 1})
	f(a, []Card{far}, "moon", 0, map[string]float64{"a": 0.5, "far": 0.5})
	f(card("a", "eu", 0), []Card{far}, "", 0, map[string]float64{"far": 1})
	f(with(a, 0.69, 0), []Card{with(b, 0.85, 0)}, "", 0, map[string]float64{"a": 0.8, "b": 0.2})
	f(with(a, 0, 71), []Card{with(b, 0, 70), with(c, 0, 1)}, "away", 0, map[string]float64{"c": 1})
	f(card("a", "eu", 0), []Card{with(b, 0, 70), with(c, 0, 1)}, "away", 0, map[string]float64{"b": 0.5, "c": 0.5})
}

func TestURL(t *testing.T) {
	for text, want := range map[string]string{
		"WSS://gw.example:8443/": "https://gw.example:8443/connect", "http://[::1]:80/push/connect": "http://[::1]:80/push/connect",
		"gw.example:443": "", "https://:443": "", "https://a:b@gw.example": "", "https://gw.example?x=1": "",
	} {
		if got, err := URL(text); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
}

func TestOwnerIsPreferredWithinItsShare(t *testing.T) {
	const users = 30_000
	f := func(weights [3]float64, atOwner float64) {
		t.Helper()
		names := []string{"a", "b", "c"}
		b := newBoard([]Card{card("a", "", weights[0]), card("b", "", weights[1]), card("c", "", weights[2])})
		got, owned := map[string]float64{}, 0.0
		for i := range users {
			first := b.pick("u-"+strconv.Itoa(i), "", names[i%3])[0].Node
			if got[first]++; first == names[i%3] {
				owned++
			}
		}
		for i, name := range names {
			if want := weights[i] / (weights[0] + weights[1] + weights[2]); math.Abs(got[name]/users-want) > 0.02 {
				t.Errorf("weights %v: %s gets %v users", weights, name, got[name])
			}
		}
		if owned/users < atOwner {
			t.Errorf("weights %v: %v users are at their owner", weights, owned)
		}
	}
	f([3]float64{1, 1, 1}, 1)
	f([3]float64{2, 1, 1}, 0.7)
	f([3]float64{1, 1, 0}, 0.66)
}
