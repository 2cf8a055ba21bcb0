package impact

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// crowd simulates the users of three nodes on virtual time, as the nodes' meters report them.
type crowd struct {
	random    *rand.Rand
	people    []person
	vanishing float64 // the share of the phones' visits that end in silence
	second    int
	histories [3]History
	failures  [3]map[key]*simulatedFailure
	state     *State
}

type simulatedFailure struct {
	total uint64
	last  map[uint32]int // the second of each user's latest failure
}

type person struct {
	pushdapi.SampledUser
	device           string
	node             int
	poorLink, cutOff bool
	// These are seconds. A client that vanishes seems to be served until its next ping.
	back, silentAt, closedAt, unservedUntil int
}

func newCrowd(seed uint64, users int) *crowd {
	r := rand.New(rand.NewPCG(seed, 7))
	vary := func(share float64) float64 { return share * (0.2 + 1.8*r.Float64()) }
	c := &crowd{random: r, vanishing: vary(0.35) + vary(0.15), state: &State{}, failures: [3]map[key]*simulatedFailure{{}, {}, {}}}
	phones, tabs, laptops, poor := vary(0.55), vary(0.3), min(0.15, vary(0.15)), vary(0.025)
	for i := range users {
		p := person{device: "tab", node: r.IntN(3), poorLink: r.Float64() < poor}
		p.SampledUser = pushdapi.SampledUser{Hash: r.Uint32(), Weight: 1, App: "shop", Client: fmt.Sprint("app/", r.IntN(5)), Transport: "ws"}
		provider := 2 + r.IntN(4)
		if r.Float64() < laptops {
			p.device = "laptop"
		} else if r.Float64() < phones/(phones+tabs) {
			p.device = "phone"
			provider = r.IntN(3)
		}
		p.Addr = netip.AddrFrom4([4]byte{10, byte(provider), byte(r.IntN(4)), 1})
		if r.Float64() < 0.15 {
			p.Transport = "sse"
		}
		if i < 5 {
			p.App = "admin"
		} else if i < 105 {
			p.App = "chat"
		}
		c.people = append(c.people, p)
	}
	return c
}

func (c *crowd) present(p *person) bool { return p.silentAt == 0 }

func (c *crowd) leave(p *person, silently bool, away int) {
	if c.present(p) {
		p.silentAt = c.second + 2 + c.random.IntN(25)
		p.closedAt = c.second
		if silently {
			p.closedAt = p.silentAt + 55
		}
	}
	p.back = c.second + away
}

func (c *crowd) fail(p *person, kind, reason string) {
	k := key{Kind: kind, App: p.App, Reason: reason}
	f := cmp.Or(c.failures[p.node][k], &simulatedFailure{last: map[uint32]int{}})
	c.failures[p.node][k] = f
	f.total++
	f.last[p.Hash] = c.second
	if isState(kind) {
		p.unservedUntil = c.second + 25
	}
}

func (c *crowd) live(p *person) {
	happens := func(everySeconds float64) bool { return c.random.Float64() < Step.Seconds()/everySeconds }
	switch {
	case p.cutOff:
		c.leave(p, true, c.random.IntN(20))
	case !c.present(p) && c.second >= p.back:
		if c.second > p.closedAt+60 {
			c.fail(p, pushdapi.RequestConnect, "expired")
		}
		p.silentAt = 0
		p.node = c.random.IntN(3)
	case !c.present(p):
	case p.device == "phone" && happens(300):
		c.leave(p, c.random.Float64() < c.vanishing, c.random.IntN(240))
	case p.device == "tab" && happens(180), p.device == "laptop" && happens(1800):
		c.leave(p, p.device == "laptop", c.random.IntN(120))
	case p.poorLink && happens(120):
		c.fail(p, pushdapi.RequestLate, "socket")
	case happens(6000):
		c.fail(p, pushdapi.RequestSubscribe, "forbidden")
	case happens(6000):
		c.fail(p, pushdapi.RequestConnect, "signature")
	}
}

func (c *crowd) sample(node int) *pushdapi.Stats {
	s := &pushdapi.Stats{Node: fmt.Sprint("gw-", node+1), State: "serving", At: time.Unix(int64(c.second), 0)}
	s.Online = map[string]pushdapi.Online{}
	for _, p := range c.people {
		switch {
		case p.node != node || !c.present(&p) && c.second >= p.closedAt:
			continue
		case !c.present(&p) && c.second >= p.silentAt:
			p.State = pushdapi.UserSilent
		case c.second < p.unservedUntil:
			p.State = pushdapi.UserUnserved
		default:
			p.State = pushdapi.UserServed
		}
		s.Sampled = append(s.Sampled, p.SampledUser)
		for _, app := range []string{"", p.App} {
			s.Online[app] = pushdapi.Online{Users: s.Online[app].Users + 1, Sketch: pushdapi.AddToSketch(s.Online[app].Sketch, p.Hash)}
		}
	}
	for k, f := range c.failures[node] {
		maps.DeleteFunc(f.last, func(_ uint32, at int) bool { return c.second-at >= 25 })
		s.Failures = append(s.Failures, pushdapi.Series{SeriesKey: k, Total: f.total, Users: pushdapi.AddToSketch(nil, slices.Collect(maps.Keys(f.last))...)})
	}
	c.histories[node].Record(s)
	return s
}

// run lets time pass, and returns the incidents at its end.
func (c *crowd) run(d time.Duration) []pushdapi.Incident {
	for range d / Step {
		c.second += int(Step.Seconds())
		for i := range c.people {
			c.live(&c.people[i])
		}
		var readings []Reading
		for node := range c.histories {
			readings = append(readings, c.state.Reading(c.sample(node)))
		}
		c.state = c.state.Next(time.Unix(int64(c.second), 0), "gw-1", readings, true)
	}
	return c.state.Impact().Incidents
}

func TestCrowd(t *testing.T) {
	if testing.Short() {
		t.Skip("computes in one goroutine, where the race detector has nothing to find")
	}
	expectHealthy(t, 1, 1105, 12*time.Minute)
	expectCohortsNamed(t, 1)
}

// expectHealthy begins a harmless situation every two minutes.
func expectHealthy(t *testing.T, seed uint64, users int, length time.Duration) {
	situations := []func(c *crowd, p *person){
		func(*crowd, *person) {},
		func(c *crowd, p *person) { // all laptops close, and wake together
			if p.device == "laptop" {
				c.leave(p, true, 160)
			}
		},
		func(c *crowd, p *person) { // an event ends, and mostly the silent clients stay
			if c.random.Float64() < 0.9 {
				c.leave(p, false, 60+c.random.IntN(60))
			}
		},
		func(c *crowd, p *person) { // a node is drained
			if c.present(p) && p.node == 0 {
				p.node = 1 + c.random.IntN(2)
			}
		},
		func(c *crowd, p *person) { // a live upgrade delays one broadcast
			if c.present(p) && p.node == 1 {
				c.fail(p, pushdapi.RequestLate, "socket")
			}
		},
	}
	c, steps, unhealthy := newCrowd(seed, users), int(length/Step), 0
	for step := range steps {
		for i := 0; step%24 == 0 && i < users; i++ {
			situations[step/24%len(situations)](c, &c.people[i])
		}
		got := describe(c.run(Step))
		if got != "" {
			unhealthy++
		}
		if strings.Contains(got, "critical") || 100*unhealthy > steps {
			t.Errorf("seed %d with %d users, step %d: %s", seed, users, step, got)
			return
		}
	}
}

// expectCohortsNamed cuts off one cohort after another, whose incident must last until its users are back.
func expectCohortsNamed(t *testing.T, seed uint64) {
	f := func(cohort string, isVictim func(*person) bool) {
		c, victims := newCrowd(seed, 800), 0.0
		c.run(2 * time.Minute)
		for i := range c.people {
			p := &c.people[i]
			p.cutOff = isVictim(p)
			if p.cutOff && c.present(p) {
				victims++
			}
		}
		for _, wait := range []time.Duration{40 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute} {
			got := slices.DeleteFunc(c.run(wait), func(i pushdapi.Incident) bool { return i.Code != codeClientsGone })
			if len(got) != 1 || got[0].Cohort != cohort || math.Abs(float64(got[0].Users)-victims) > victims/4 || cohort == "" && got[0].Severity != pushdapi.SeverityCritical {
				t.Errorf("seed %d, second %d, %v users of %q: %s", seed, c.second, victims, cohort, describe(got))
				break
			}
		}
		for i := range c.people {
			c.people[i].cutOff = false
			c.people[i].Client = strings.Replace(c.people[i].Client, "app/3", "app/5", 1) // that version never returns
		}
		if got := c.run(time.Minute); got != nil {
			t.Errorf("seed %d, after the repair of %q: %s", seed, cohort, describe(got))
		}
	}
	f("network 10.2.0.0/16", func(p *person) bool { return p.Addr.As4()[1] == 2 })
	f("client app/3", func(p *person) bool { return p.Client == "app/3" })
	f("transport sse", func(p *person) bool { return p.Transport == "sse" })
	f("application chat", func(p *person) bool { return p.App == "chat" })
	f("", func(*person) bool { return true })
}
