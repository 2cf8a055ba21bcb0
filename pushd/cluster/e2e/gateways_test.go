//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/diagnosis/health"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

func rolesFlags() []string {
	return []string{"--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=0s"}
}

// isHealthy waits until pushctl status sees a number of nodes, and has no problem but those of a busy machine.
func (j *joined) isHealthy(nodes int) {
	j.t.Helper()
	var r health.Report
	testwait.For(testlan.Patience).Every(500*time.Millisecond).Until(j.t, fmt.Sprint("the fleet is healthy with ", nodes, " nodes"), func() bool {
		r = health.Report{}
		out, _ := j.try("", "status", "-o", "json")
		return json.NewDecoder(strings.NewReader(out)).Decode(&r) == nil && r.Nodes == nodes && len(r.Unseen) == 0 &&
			!slices.ContainsFunc(r.Problems, func(p health.Finding) bool { return p.Code != "stalled" && p.Code != "cpu_short" })
	}, func() string { return fmt.Sprintf("%d nodes, unseen %q, problems %+v", r.Nodes, r.Unseen, r.Problems) })
}

// launch joins new machines at once, as an autoscaling group does. They all have the same host name.
func (j *joined) launch(token string, hosts []string) (gateways []*node) {
	j.t.Helper()
	disks := testlan.ShortDir(j.t)
	var joining sync.WaitGroup
	for _, host := range hosts {
		joining.Go(func() {
			if out, err := j.try(host, "join", token, "--root", filepath.Join(disks, host)); err != nil || !strings.Contains(out, "it is a gateway") {
				j.t.Errorf("join on %s: %v\n%s", host, err, out)
			}
		})
	}
	joining.Wait()
	if j.t.Failed() {
		j.t.FailNow()
	}
	for _, host := range hosts {
		gateways = append(gateways, j.bootRoot(host, filepath.Join(disks, host)))
	}
	return gateways
}

func TestGatewaysComeAndGo(t *testing.T) { scaleTwice(t, 2) }

// scaleTwice grows three members by some gateways, stops half of them, kills the rest, and repeats that on the same
// addresses. Stored messages pass through members and gateways meanwhile. It returns the last gateways.
func scaleTwice(t *testing.T, count int) (j *joined, gateways []*node) {
	j = startJoined(t, rolesFlags())
	token := j.do("", "invite", "--gateway")
	var hosts []string
	for i := range count {
		hosts = append(hosts, fmt.Sprint("g", i))
		j.lan.Host(hosts[i])
	}
	all := []*storing{startStoring(t, j.nodes[0])}
	for round := range 2 {
		gateways = j.launch(token, hosts)
		j.says(fmt.Sprintf("%d of %[1]d ready; hosts: 3 members, %d gateways", 3+count, count), "status", "-o", "json")
		for _, g := range []*node{gateways[0], gateways[count-1]} {
			traffic := startStoringAs(t, g, fmt.Sprint(g.id, "-", round))
			traffic.advance("the gateway " + g.id)
			all = append(all, traffic)
			if exists(string(g.identity("keeper"))) || exists(g.state+"/var/lib/pushd/inbox/together") {
				t.Errorf("%s has a keeper or a replica", g.id)
			}
		}
		var stopping sync.WaitGroup
		for _, g := range gateways[:count/2] {
			stopping.Go(func() { g.proc.Term(t) })
		}
		stopping.Wait()
		for _, g := range gateways[count/2:] {
			j.powerOff(g)
		}
	}
	all[0].advance("no gateways")
	for _, traffic := range all {
		traffic.stop()
	}
	j.isHealthy(3)
	for _, traffic := range all {
		traffic.check(j.nodes[1])
	}
	return j, gateways
}
