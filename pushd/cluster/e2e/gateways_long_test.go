//go:build e2e && long

package e2e

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

func startWithGateways(t *testing.T) (j *joined, token string, gateways []*node) {
	j = startJoined(t, rolesFlags())
	token = j.do("", "invite", "--gateway")
	j.lan.Host("g0")
	gateways = j.launch(token, []string{"n4", "g0"})
	j.isHealthy(5)
	return j, token, gateways
}

// TestGatewaysWithoutAMemberStopServing cuts two gateways off from the members, but not from each other.
func TestGatewaysWithoutAMemberStopServing(t *testing.T) {
	j, _, gateways := startWithGateways(t)
	eachLink := func(change func(from, to string)) {
		for _, g := range gateways {
			for _, member := range j.nodes {
				change(g.id, member.id)
				change(member.id, g.id)
			}
		}
	}
	alice := j.do("", "token", "--sub", "alice", "--key", j.home+"/pushctl/fleet/client-tokens.key")
	client, err := (&http.Client{Timeout: time.Minute}).Get("http://" + gateways[0].addr + "/connect?token=" + alice)
	if err != nil || client.StatusCode != http.StatusOK {
		t.Fatal(client, err)
	}
	defer client.Body.Close()
	eachLink(j.lan.Cut)
	if frames, err := io.ReadAll(client.Body); err != nil {
		t.Fatalf("the client is not sent away within a minute: %v\n%s", err, frames)
	}
	publishes := func(g *node) bool {
		_, err := g.api.Send(t.Context(), pushdapi.Send{User: "alice", Data: []byte("1")})
		return err == nil
	}
	for _, g := range gateways {
		testlan.Eventually(t, g.id+" stops serving", func() bool { s := g.stats(); return s != nil && !s.Ready() && !publishes(g) })
	}
	eachLink(j.lan.Join)
	for _, g := range gateways {
		testlan.Eventually(t, g.id+" serves again", func() bool { s := g.stats(); return s != nil && s.Ready() && publishes(g) })
	}
}

func TestOneCommandEndsTheLeakOfAGatewayToken(t *testing.T) {
	j, token, gateways := startWithGateways(t)
	j.powerOff(gateways[1])
	if out := j.do("", "invite", "revoke", token); strings.Count(out, "is still in the fleet") != 2 || !strings.Contains(out, "--remove") {
		t.Errorf("the revocation says:\n%s", out)
	}
	_, leaked := j.nodes[0].secrets()
	out := j.do("", "invite", "revoke", token, "--remove")
	if strings.Count(out, "was removed") != 2 || !strings.Contains(out, "token_secret") {
		t.Errorf("the removal says:\n%s", out)
	}
	if _, secret := j.nodes[0].secrets(); secret == leaked {
		t.Error("the fleet still has the leaked secret")
	}
	j.opensNothing(gateways[0])
	j.isHealthy(3)
}

func TestRunningGatewayFollowsItsAddress(t *testing.T) {
	j, _, _ := startWithGateways(t)
	const address = "10.77.0.99"
	j.lan.IP("-n", "g0", "addr", "flush", "dev", "eth0")
	j.lan.IP("-n", "g0", "addr", "add", address+"/24", "dev", "eth0")
	j.says(address, "trust")
	j.isHealthy(5)
}
