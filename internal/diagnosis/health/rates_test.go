package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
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
		s.Apps[1].Service = &pushdapi.Service{Totals: pushdapi.ServiceTotals{Delivered: good, LostBy: map[string]uint64{"ttl": bad / 2, pushdapi.LostInGap: bad / 2}}}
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

func TestPublishesThatTheStoreRefusesAreNoSuccess(t *testing.T) {
	before, now := &stats{}, &stats{}
	before.Totals.Published, now.Totals.Published = 50, 150
	now.APIRefusals = []pushdapi.TrafficRow{{Name: "web", Code: "store", Total: 9}}
	now.DroppedBy = map[string]uint64{"store": 90}
	if got := countedOutcomes(now, before)[0]; got.Request != pushdapi.RequestPublish || got.Succeeded != 10 || got.Refused != 90 || got.Total != 150 {
		t.Errorf("%+v", got)
	}
	now.APIRefusals[0].Total = 90
	if got := countedOutcomes(now, before)[0]; got.Refused != 90 || got.Reason != "store" || got.Source != "web" {
		t.Errorf("all failures are refusals of one token: %+v", got)
	}
}
