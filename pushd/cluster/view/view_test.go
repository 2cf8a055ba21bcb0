package view

import (
	"slices"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

type fakeLink struct {
	waiting, detoured time.Duration
	probes            int
}

func (l *fakeLink) Probe()                  { l.probes++ }
func (l *fakeLink) Waiting() time.Duration  { return l.waiting }
func (l *fakeLink) Detoured() time.Duration { return l.detoured }

// fixture is the view of node a, with working links to the nodes b, c and so on.
type fixture struct {
	*View
	now   time.Duration
	links []*fakeLink
}

func newFixture(peers int) *fixture {
	x := &fixture{now: 2 * DroppedMax}
	x.View = New(Config{Self: "a", Now: func() time.Duration { return x.now }, Silence: func() time.Duration { return 3 * time.Second }})
	list := []keeperapi.Peer{{ID: "a"}}
	for i := range peers {
		name := string(rune('b' + i))
		list, x.links = append(list, keeperapi.Peer{ID: name, Address: name}), append(x.links, &fakeLink{})
		x.LinkUp(x.Add(name, x.links[i]))
	}
	x.SetList(keeperapi.Peers{List: list})
	return x
}

func TestReadiness(t *testing.T) {
	// Each number of working links lasts 20 s.
	f := func(what string, peers int, setUp func(*View), want Isolation, working ...int) {
		t.Helper()
		x, got := newFixture(peers), NotIsolated
		x.SetKeepers(false)
		for i := range 20 * len(working) {
			x.now += time.Second
			for k, m := range x.members {
				x.LinkDown(m)
				if k < working[i/20] {
					x.LinkUp(m)
				}
			}
			setUp(x.View)
			got = x.CheckIsolation(working[i/20] > 0, false)
		}
		if got != want {
			t.Errorf("%s: %d, want %d", what, got, want)
		}
	}
	silence := func(*View) {}
	f("all at once", 2, silence, NoNetwork, 2, 0, 0)
	f("briefly", 2, silence, NotIsolated, 2, 0)
	f("a link returns", 2, silence, NotIsolated, 2, 0, 0, 1)
	f("one by one", 2, silence, NotIsolated, 2, 1, 0, 0)
	f("one of two nodes", 1, silence, NotIsolated, 1, 0, 0)
	f("started alone", 2, silence, NotIsolated, 0, 0, 0)
	f("with keepers", 2, func(v *View) { v.SetKeepers(true) }, NotIsolated, 2, 0, 0)
	f("the last survivor", 2, func(v *View) {
		for _, p := range v.Silent() {
			v.SetRefused(p.ID, true)
		}
	}, NotIsolated, 2, 0, 0)
	f("the others are linked", 2, func(v *View) {
		v.SetList(keeperapi.Peers{List: []keeperapi.Peer{{ID: "a"}, {ID: "b", Linked: true}, {ID: "c", Linked: true}}})
	}, Unlinked, 0, 0)
}

func TestGatewayNeedsAMember(t *testing.T) {
	// The node b is a gateway, and c a member.
	f := func(what string, keepers, memberListed, memberReached bool, want Isolation) {
		t.Helper()
		x := newFixture(2)
		list := []keeperapi.Peer{{ID: "a", Gateway: true}, {ID: "b", Address: "b", Gateway: true}}
		if memberListed {
			list = append(list, keeperapi.Peer{ID: "c", Address: "c"})
		}
		x.SetList(keeperapi.Peers{List: list})
		x.SetKeepers(keepers)
		if !memberReached {
			x.LinkDown(x.members[1])
		}
		if got := x.CheckIsolation(true, true); got != NotIsolated {
			t.Errorf("%s: %d at once", what, got)
		}
		x.now += isolatedAfter
		if got := x.CheckIsolation(true, true); got != want {
			t.Errorf("%s: %d, want %d", what, got, want)
		}
	}
	f("only the keepers are lost", false, true, true, NotIsolated)
	f("only another gateway responds", false, true, false, NoMember)
	f("a firewall blocks the member's port", true, true, false, NoMember)
	f("the member's node is stopped", true, false, false, NotIsolated)
}

func TestCutOff(t *testing.T) {
	f := func(peers, silent, refusing int, want bool) {
		t.Helper()
		x := newFixture(peers)
		for i, m := range x.members[:silent+refusing] {
			x.LinkDown(m)
			x.SetRefused(m.name, i < refusing)
		}
		if x.CutOff() != want {
			t.Errorf("of %d peers, %d are silent and %d refuse connections: cut off is %t", peers, silent, refusing, !want)
		}
	}
	f(2, 2, 0, true)
	f(4, 3, 0, true)
	f(2, 1, 0, false)
	f(1, 1, 0, false)
	f(2, 0, 2, false)
	f(2, 1, 1, false)
}

func TestDroppedNodeMayHaveClients(t *testing.T) {
	f := func(what string, event func(*fixture), nodes, dropped int) {
		t.Helper()
		x := newFixture(1)
		x.SetList(keeperapi.Peers{})
		x.LinkDown(x.members[0])
		event(x)
		x.Sweep()
		if len(x.Nodes()) != nodes || len(x.Dropped()) != dropped {
			t.Errorf("%s: nodes %v, dropped %v", what, x.Nodes(), x.Dropped())
		}
	}
	f("silent", func(*fixture) {}, 0, 1)
	f("responds", func(x *fixture) { x.LinkUp(x.members[0]) }, 1, 0)
	f("heard through a third node", func(x *fixture) { x.Heard("b") }, 1, 0)
	f("stopped", func(x *fixture) { x.SetLeft(x.members[0], true) }, 0, 0)
	f("refuses connections", func(x *fixture) { x.SetRefused("b", true) }, 0, 0)
	f("removed", func(x *fixture) { x.SetList(keeperapi.Peers{Removed: []string{"b"}}) }, 0, 0)
	f("long ago", func(x *fixture) {
		x.Sweep()
		x.now += 2 * DroppedMax
	}, 0, 0)
}

func TestWatchSkipsFailedMembers(t *testing.T) {
	x := newFixture(5)
	x.Tick()
	if x.links[0].probes != 1 || x.links[1].probes != 0 {
		t.Errorf("probes: %+v, %+v", x.links[0], x.links[1])
	}
	x.LinkDown(x.members[0])
	for _, i := range []int{1, 2, 4} {
		x.links[i].waiting = time.Second
	}
	if first, second := x.Tick(), x.Tick(); !slices.Equal(first, []string{"c", "d"}) || second != nil {
		t.Errorf("suspects %v, then %v", first, second)
	}
}

func TestDetoursMakeNoMajorityWhileAMemberIsMissing(t *testing.T) {
	x := newFixture(4)
	f := func(want Side) {
		t.Helper()
		x.Tick()
		if x.Side() != want || (x.SteadyFor(x.now) > 0) != (want == Majority) {
			t.Errorf("side %d, steady for %v; want the side %d", x.Side(), x.SteadyFor(x.now), want)
		}
	}
	for _, l := range x.links[1:] {
		l.detoured = time.Minute
	}
	f(Majority)
	x.LinkDown(x.members[3])
	f(Minority)
}

func TestProbesFollowTheLimitOfSilence(t *testing.T) {
	f := func(silence time.Duration, want int) {
		t.Helper()
		x := newFixture(3)
		x.c.Silence = func() time.Duration { return silence }
		for range time.Minute / TickEvery {
			x.now += TickEvery
			x.Tick()
		}
		if got := x.links[0].probes + x.links[1].probes + x.links[2].probes; got != want {
			t.Errorf("silence %s: %d probes in a minute, want %d", silence, got, want)
		}
	}
	f(time.Second, 150)
	f(3*time.Second, 150)
	f(10*time.Second, 150)
	f(time.Minute, 25)
}
