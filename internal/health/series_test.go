package health

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// load is what one of three nodes sees, in events per second.
type load struct {
	node, second                  int // since the change
	connections                   int64
	tokens                        map[string]float64
	connects, groups, acks, fails float64
	failure                       seriesKey
	users                         int // of the whole fleet, who have the failure
}

type simulatedNode struct {
	recorder seriesRecorder
	totals   map[string]uint64
	random   *rand.Rand
}

func (n *simulatedNode) count(name string, rate float64) uint64 {
	for at := n.random.ExpFloat64(); at < rate; at += n.random.ExpFloat64() {
		n.totals[name]++
	}
	return n.totals[name]
}

func (n *simulatedNode) sample(l *load) *stats {
	s := &stats{Node: fmt.Sprint("gw-", l.node), State: "serving", At: noon().Add(time.Duration(l.second+2) * time.Second)}
	s.Connections.Total, s.GroupMessages, s.Acks = l.connections, n.count("groups", l.groups), n.count("acks", l.acks)
	s.Inbox = &pushdapi.Inbox{Stored: n.count("stored", 2)}
	s.Outcomes = []pushdapi.Outcome{{Request: "connect", Total: n.count("connects", l.connects)}}
	for _, token := range []string{"web", "billing", "new"} {
		s.APIMessages = append(s.APIMessages, pushdapi.TrafficRow{Name: token, Total: n.count(token, l.tokens[token])})
		s.Totals.Published += n.totals[token]
	}
	failure := pushdapi.Series{SeriesKey: l.failure, Total: n.count("fails", l.fails), Detail: "the text"}
	for user := range l.users {
		failure.Users = pushdapi.AddToSketch(failure.Users, uint32(user+1)*0x9e3779b9)
	}
	s.Failures = []pushdapi.Series{failure}
	n.recorder.record(s)
	s.Series = n.recorder.series
	return s
}

// simulate runs a healthy fleet, changes its load, and returns the first findings.
func simulate(before, after int, change func(*load)) (*View, string) {
	var nodes []*simulatedNode
	for i := range uint64(3) {
		nodes = append(nodes, &simulatedNode{totals: map[string]uint64{}, random: rand.New(rand.NewPCG(1, i))})
	}
	for second := -before; ; second++ {
		v := &View{}
		for i, n := range nodes {
			l := load{node: i, second: second, connections: 40, tokens: map[string]float64{"web": 8, "billing": 1}, connects: 1, groups: 2, acks: 2}
			if second >= 0 {
				change(&l)
			}
			v.Nodes = append(v.Nodes, Node{Stats: n.sample(&l)})
		}
		found := ""
		if second%5 == 0 {
			for _, f := range append(failuresRising(v), trafficStopped(v)...) {
				found += f.Message + "\n"
			}
		}
		if found != "" || second == after {
			return v, found
		}
	}
}

func (l *load) fail(kind, reason string, rate float64, users int) {
	l.failure, l.fails, l.users = seriesKey{Kind: kind, Reason: reason}, rate, users
}

func TestChangesAreNamedWithin30Seconds(t *testing.T) {
	f := func(want string, change func(*load)) {
		t.Helper()
		if _, got := simulate(60, 30, change); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(`"kicked"`, func(l *load) { l.fail("close", "kicked", 0.3, 10) })
	f(`"the text"`, func(l *load) { l.fail("subscribe", "group", 0.3, 10) })
	f("in place of successful connects", func(l *load) { l.fail("invalid", "head_too_large", 1, 0); l.connects = 0 })
	f("from 120 to 90", func(l *load) { l.fail("connect", "unknown_app", 1, 0); l.connects, l.connections = 0, 30 })
	f("in place of accepted messages", func(l *load) { l.fail("api_invalid", "token", 9, 0); l.tokens = nil })
	f("inboxes are full", func(l *load) { l.fail("store", "inbox.messages_max", 1, 4) })
	f("token billing", func(l *load) { l.tokens["billing"] = 0 })
	f("group names", func(l *load) { l.groups = 0 })
	f("send ack", func(l *load) { l.acks = 0 })
	f("reloading", func(l *load) { l.fail("close", "gone", 40*float64(1-min(1, l.second%10)), 120) })
	f("through gw-1", func(l *load) {
		if l.node == 1 {
			l.tokens = nil
		}
	})
}

func TestHarmlessChangesRaiseNothing(t *testing.T) {
	f := func(change func(*load)) {
		t.Helper()
		if _, got := simulate(60, 200, change); got != "" {
			t.Error(got)
		}
	}
	during := func(l *load, seconds int) float64 { return float64(1 - min(1, l.second/seconds)) }
	f(func(l *load) { l.fail("invalid", "not_found", 20, 1) }) // a scanner behind the proxy
	f(func(l *load) { l.fail("api_invalid", "token", 20, 0) })
	f(func(l *load) { l.fail("connect", "signature", 20, 3) })
	f(func(l *load) { l.fail("close", "kicked", 5*during(l, 8), 120) })
	f(func(l *load) { l.fail("close", "expired", during(l, 40), 90) })
	f(func(l *load) { l.tokens["web"] += 500 * during(l, 30) })
	f(func(l *load) { l.tokens["new"] = 500 * during(l, 30) })
	f(func(l *load) { l.tokens["billing"], l.tokens["new"] = 0, 1 })
	f(func(l *load) { l.tokens = map[string]float64{"web": 8 * float64(l.node), "billing": float64(l.node)} })
	f(func(l *load) { // a scanner arrives at the end of a ramp
		l.connects, l.connections = 1+10*during(l, 60), 40+10*int64(min(l.second, 60))
		l.fail("invalid", "not_found", 10-10*during(l, 60), 0)
	})
	if _, got := simulate(0, 700, func(l *load) { l.fail("close", "heartbeat", 0.2, 15) }); got != "" {
		t.Errorf("a usual failure: %s", got)
	}
}

func TestInvalidRequestsOfUsersLowerTheSuccessRate(t *testing.T) {
	v, _ := simulate(60, 30, func(l *load) { l.fail("invalid", "head_too_large", 1, 20) })
	text, _ := json.Marshal(v)
	v = &View{}
	if err := json.Unmarshal(text, v); err != nil {
		t.Fatal(err)
	}
	if rates := successRates(v); len(rates) != 1 || rates[0].Request != "connect" || rates[0].Reason != "head_too_large" {
		t.Errorf("got %+v", rates)
	}
}
