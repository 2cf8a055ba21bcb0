package table

import (
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
)

func TestStatusAddsUpSuccessRates(t *testing.T) {
	v := &health.View{}
	for _, o := range []pushdapi.Outcome{
		{Request: "connect", App: "shop", Succeeded: 30, Refused: 1, Reason: "expired", Rate: pushdapi.Windows{S10: 31, S100: 999}, RefusedRate: pushdapi.Windows{S10: 1}},
		{Request: "connect", App: "shop", Refused: 69, Reason: "signature", Source: "192.0.2.1", Rate: pushdapi.Windows{S10: 69, S100: 1}, RefusedRate: pushdapi.Windows{S10: 69, S100: 1}},
		{Request: "subscribe", Total: 5},
	} {
		v.Nodes = append(v.Nodes, health.Node{Stats: &pushdapi.Stats{Outcomes: []pushdapi.Outcome{o}}})
	}
	got := strings.Join(Status(health.Judge(v), false, Style{}), "\n")
	if !strings.Contains(strings.Join(strings.Fields(got), " "), "1 s 10 s 100 s connect shop - 30 % 99.9 % 100/s signature: 192.0.2.1") || strings.Contains(got, "subscribe") {
		t.Error(got)
	}
}
