package health

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestChangesOfTraffic(t *testing.T) {
	if testing.Short() {
		t.Skip("computes in one goroutine, where the race detector has nothing to find")
	}
	type counts struct{ published, delivered, absent, duplicate, refused uint64 }
	f := func(steadySeconds, changedSeconds int, changed counts, want string) {
		t.Helper()
		var m Monitor
		var s *stats
		for second := range steadySeconds + changedSeconds {
			steady, after := 100*uint64(min(second, steadySeconds)), uint64(max(0, second-steadySeconds))
			s = &stats{State: "serving", At: noon().Add(time.Duration(second) * time.Second)}
			s.Totals = pushdapi.Totals{Published: steady + after*changed.published, Delivered: steady + after*changed.delivered, Absent: after * changed.absent}
			s.DroppedBy = map[string]uint64{"duplicate": after * changed.duplicate}
			s.APIRefusals = []pushdapi.TrafficRow{{Name: "shop", Code: "scope", Total: after * changed.refused}}
			m.Check(s)
		}
		if (want == "") != (len(s.Problems) == 0) || want != "" && !strings.Contains(s.Problems[0].Message, want) || !s.Ready() {
			t.Errorf("got %+v, want %q", s.Problems, want)
		}
	}
	f(705, 30, counts{}, "no messages")
	f(705, 30, counts{published: 100, absent: 99}, "absent users")
	f(705, 30, counts{published: 100, duplicate: 100}, "duplicates")
	f(705, 30, counts{delivered: 100}, "") // the publisher has moved
	f(705, 10, counts{}, "")
	f(705, 700, counts{}, "")
	f(120, 30, counts{}, "") // a batch has ended
	f(65, 30, counts{refused: 100}, `"scope", for the token shop`)
	f(65, 60, counts{published: 98, refused: 2}, "")
}

// smallNode returns a function that runs one of three nodes for a second, and returns its problems.
func smallNode() func(second func(*stats)) []pushdapi.Problem {
	var m Monitor
	totals := stats{State: "serving", At: noon(), Links: make([]pushdapi.Link, 2), Connections: pushdapi.Connections{Total: 8}}
	return func(second func(*stats)) []pushdapi.Problem {
		totals.At = totals.At.Add(time.Second)
		second(&totals)
		s := totals
		m.Check(&s)
		return s.Problems
	}
}

func send(s *stats, delivered, absent uint64) {
	s.Totals.Published += delivered + absent
	s.Totals.Delivered += delivered
	s.Totals.Absent += absent
}

func TestSmallNodeWithAMinuteOfHistory(t *testing.T) {
	if testing.Short() {
		t.Skip("computes in one goroutine, where the race detector has nothing to find")
	}
	steady := func(s *stats) {
		send(s, 4, 0)
		s.Apps = []pushdapi.App{{Name: "shop", Connections: 4, Published: uint64(s.At.Unix()) * 2}}
	}
	f := func(want string, fault func(*stats)) {
		t.Helper()
		for _, phase := range []int{0, 1, 2, 9} {
			run := smallNode()
			for range 60 + phase {
				run(steady)
			}
			for second := range 40 {
				got := run(fault)
				if want == "" && got != nil || want != "" && second >= 25 && (len(got) != 1 || !strings.Contains(got[0].Message, want)) {
					t.Fatalf("phase %d, second %d: got %+v, want %q", phase, second, got, want)
				}
			}
			for range 200 {
				run(fault)
			}
			if got := run(fault); got != nil {
				t.Errorf("the problem does not end: %+v", got)
			}
		}
	}
	f("no messages", func(*stats) {})
	f("of 4/s, almost no messages", func(s *stats) { // pushctl check does not hide it
		send(s, 6, 3)
		s.Totals.Kept += 3
		s.CheckPublished += 9
		s.CheckDelivered += 6
	})
	f("shop: ", func(s *stats) { send(s, 2, 0) })
	f("absent users", func(s *stats) { send(s, 0, 4) })
	f("absent users", func(s *stats) { send(s, 1, 3) })
	f("", func(s *stats) { steady(s); send(s, 0, 500) }) // a campaign
	f("from 8 to 0", func(s *stats) { steady(s); s.Connections.Total = 0 })
	f("", func(s *stats) { steady(s); s.Connections.Total = 6 })
	f("", func(s *stats) { steady(s); s.Connections.Total, s.ClosedBy = 0, map[string]uint64{"drain": 8} })
}

func TestRandomTrafficRaisesNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("computes in one goroutine, where the race detector has nothing to find")
	}
	random := rand.New(rand.NewPCG(1, 2))
	for _, rate := range []float64{0.3, 1, 2, 5, 20} {
		arrivals := func() (n uint64) {
			for at := random.ExpFloat64(); at < rate; at += random.ExpFloat64() {
				n++
			}
			return n
		}
		run := smallNode()
		for second := range 1800 {
			if got := run(func(s *stats) { send(s, arrivals(), arrivals()) }); got != nil {
				t.Fatalf("%v/s, second %d: %+v", rate, second, got)
			}
		}
	}
}

func TestClientsAreNotGoneOnceTheyReturn(t *testing.T) {
	f := func(want bool, connections ...int64) {
		t.Helper()
		var past trend
		for _, n := range connections {
			past = past.with(traffic{connections: n})
		}
		if got := past.clientsGone(spreadMin); (got != "") != want {
			t.Errorf("%v: got %q", connections, got)
		}
	}
	f(true, 5, 5, 5, 0, 0, 0)
	f(false, 5, 5, 5, 0, 0, 2)
	f(false, 5, 5, 5, 2, 2, 2)
	f(true, 500, 500, 500, 200, 200, 210)
	f(false, 500, 500, 500, 0, 0, 210)
}
