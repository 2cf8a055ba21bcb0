package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestRatesByApplicationAndWindow(t *testing.T) {
	var m Monitor
	var s *stats
	for second := range uint64(611) { // shop fails in the last 10 s
		good, bad := 1e6+100*min(second, 600), 100*(max(second, 600)-600)
		s = &stats{At: noon().Add(time.Duration(second) * time.Second)}
		s.Apps = []pushdapi.App{{Name: "chat", Published: second}, {Name: "shop", Published: good, Delivered: good, Webhooks: &pushdapi.Events{Sent: good, Retries: bad}}}
		s.TokenApps = map[string]string{"web": "shop"}
		s.APIRefusals = []pushdapi.TrafficRow{{Name: "web", Code: "scope", Total: bad / 100, Extra: bad / 100 * 99}}
		s.AppDrops = map[string]map[string]uint64{"shop": {"ttl": bad, "coalesced": good}}
		m.Check(s)
	}
	var got string
	for _, r := range successRates(&View{Nodes: []Node{{Stats: s}}}) {
		got += "\n" + r.Request + " " + r.App
		for _, seconds := range []int{1, 10, 100} {
			share, _ := r.Share(seconds)
			got += fmt.Sprintf(" %.0f", 100*share)
		}
	}
	for _, want := range []string{"publish shop 0 37 90", "deliver shop 0 37 90", "webhook shop 0 37 90", "publish chat 100 100 100"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in%s", want, got)
		}
	}
}

func TestTrafficIsComparedWithTheRecording(t *testing.T) {
	f := func(recorded int, pause time.Duration, connections int64, absent uint64, want string) {
		t.Helper()
		var past []*stats
		for i := range recorded {
			past = append(past, &stats{At: noon().Add(time.Duration(i-recorded)*window - pause), Totals: pushdapi.Totals{Published: uint64(i) * 500, Delivered: uint64(i) * 500}})
		}
		var m Monitor
		m.Restore(past, noon())
		var s *stats
		for second := range uint64(25) {
			s = &stats{State: "serving", At: noon().Add(time.Duration(second) * time.Second)}
			s.Connections.Total, s.Totals.Published, s.Totals.Absent = connections, absent*second, absent*second
			m.Check(s)
		}
		if codes(s.Problems) != want {
			t.Errorf("got %+v, want %q", s.Problems, want)
		}
	}
	f(70, 0, 50, 0, "traffic_changed")
	f(70, 0, 0, 0, "") // the clients have moved to other nodes
	f(70, time.Hour, 50, 0, "")
	f(5, 0, 50, 0, "")
	f(5, 0, 50, 50, "traffic_changed")
}

func TestClientsThatLeaveAreNotBlamedOnTheBackEnd(t *testing.T) {
	usual, left := traffic{seconds: 10, published: 50, delivered: 50, connections: 40}, traffic{seconds: 10, published: 50, absent: 50}
	if got := (trend{usual, usual, usual, left, left}).change(affectedMin); !strings.Contains(got, "fell from 40 to 0") {
		t.Errorf("got %q", got)
	}
}

func TestDropsOfOneClientStayExcused(t *testing.T) {
	var m Monitor
	for second := range 30 {
		s := sound("gw-2", noon().Add(time.Duration(second)*time.Second))
		s.DroppedBy["closed"] = 500 * uint64(min(second, 1))
		if second >= 1 && second <= 11 { // the loop forgets the connection before the rule forgets its drops
			s.Queued.Abandoned = 1
		}
		m.Check(s)
		if len(s.Problems) > 0 {
			t.Fatalf("second %d: %+v", second, s.Problems)
		}
	}
}
