//go:build e2e && long

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
	"github.com/pushfleet/pushfleet/keeper/roles"
)

// TestEightGatewaysComeAndGo also waits until the gateways are retired. One of them was only cut off, and one rebooted.
func TestEightGatewaysComeAndGo(t *testing.T) {
	j, gateways := scaleTwice(t, 8)
	cutOff, rebooted := gateways[0], gateways[7]
	j.boot(cutOff, cutOff.id)
	j.isHealthy(4)
	j.lan.Unplug(cutOff.id)
	j.isHealthy(3)
	j.refused(": unreachable", "", "--node", j.nodes[0].socket, "erase", "ann") // her connection may be on that gateway
	testwait.For(roles.GatewayAbsenceMax+testlan.Patience).Every(5*time.Second).Until(t, "the gateways are retired", func() bool {
		return !strings.Contains(j.succeeds("trust"), "gateway")
	})
	if out := j.succeeds("nodes"); !strings.Contains(out, "3 nodes, 3 alive") {
		t.Errorf("retired gateways are still listed:\n%s", out)
	}
	j.do("", "rotate", "secret")
	j.do("", "rotate", "ca")
	j.lan.Plug(cutOff.id)
	j.boot(rebooted, rebooted.id)
	for _, g := range []*node{cutOff, rebooted} {
		testlan.Eventually(t, g.id+" is back", func() bool { return stores(t, g, "back") })
	}
	j.isHealthy(5)
}
