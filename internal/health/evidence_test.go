package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

func TestMessagesShowEvidence(t *testing.T) {
	f := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) || strings.Contains(got, "wrong") {
			t.Errorf("got %q, want %q and no guess", got, want)
		}
	}
	s := &stats{Crashes: 3, Queued: pushdapi.Queued{Late: 10, UnackedBytes: 9000}}
	s.BroadcastRate, s.OOMKills, s.Latency.P99 = 2, 3, 5
	s.APIRefusals = []pushdapi.TrafficRow{{Name: "shop", Code: "signature", Detail: "auth_timestamp"}}
	s.Outcomes = []pushdapi.Outcome{
		{Request: "connect", Refused: 20, Clients: 20, Reason: "claims", Detail: "nbf"},
		{Request: "publish", Refused: 20, Reason: "signature", Source: "shop"},
	}
	f(refusing("connect", connectRefusedMax)(s, nil), "nbf")
	f(publishesRefused(s, s), "auth_timestamp")
	f(deliverySlow(s, nil), "broadcast.rate_max")
	f(clientsLate(s, nil), "network")
	f(crashLoop(s, nil), "out of memory")
}

func TestPastConnectionsEndAtADrainOrRestart(t *testing.T) {
	all := trends{"": {{connections: 9}, {connections: 1, moved: true}, {connections: 2}}}
	for windows, want := range map[int][]int64{0: {3}, 3: {1, 2, 3}} {
		if got := all.connections(map[string]traffic{"": {connections: 3}}, windows)[""]; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestBackEndRespondsOnlyAfterAnEvent(t *testing.T) {
	for want, events := range map[string]*pushdapi.Events{
		"0 of 1 responding, 1 without an accepted event so far": {},
		"1 of 1 responding": {Sent: 1},
		"0 of 1 responding": {Sent: 1, Failing: "refused"},
	} {
		if got := sumBackEnds(&View{Nodes: []Node{{Stats: &stats{Events: events}}}}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
