//go:build e2e && long

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// scalingGroup is a fleet whose gateways take their addresses from a small pool, so that these are reused.
type scalingGroup struct {
	*joined
	test     *testing.T
	random   *rand.Rand
	token    string
	pool     []string
	gateways []*node // the running ones
	clients  map[string]*pinnedClient
	traffic  []*storing
}

// TestGatewaysUnderFaults scales gateways during a rollout and an upgrade, harms them in a seeded order, and restores
// the fleet from a backup that does not know them.
func TestGatewaysUnderFaults(t *testing.T) {
	g := &scalingGroup{joined: startJoined(t, rolesFlags()), test: t, random: rand.New(rand.NewPCG(testlan.Seed(t), 0)),
		pool: []string{"g0", "g1", "g2", "g3", "g4"}, clients: map[string]*pinnedClient{}}
	for _, host := range g.pool {
		g.lan.Host(host)
	}
	hosts := append([]string{"n1", "n2", "n3"}, g.pool...)
	defer g.endSuccessors(hosts...) // before the cleanup of an upgraded gateway, which would wait for its successor
	for _, host := range hosts {
		g.clients[host] = g.pinClient(host)
	}
	g.token = g.do("", "invite", "--gateway")
	backedUp := startStoring(t, g.nodes[0])
	backedUp.advance("no gateways")
	backedUp.stop()
	g.do("n1", "backup", "--root", g.nodes[0].state)

	endWatch := g.forbidPages()
	for range 3 {
		g.start()
	}
	g.settle()
	g.scaleDuring("knob", "set", "queue.messages_max", "512", "--plan", "1,50%,all", "--soak", "2s")
	g.scaleDuring("upgrade", "--all", "--soak", "2s")
	endWatch()

	faults := []func(){g.kill, g.cutOff, g.readdress, g.swapAddresses, g.clone}
	for _, i := range g.random.Perm(len(faults)) {
		faults[i]()
		g.settle()
	}
	for _, traffic := range g.traffic {
		traffic.stop()
	}
	for _, traffic := range g.traffic {
		traffic.check(g.nodes[1])
	}
	g.restore()
	backedUp.check(g.nodes[0])
}

// settle waits until the fleet is healthy, and each node delivers.
func (g *scalingGroup) settle() {
	g.t.Helper()
	for _, n := range slices.Concat(g.nodes, g.gateways) {
		c := g.clients[n.id]
		before := c.received.Load()
		testlan.Eventually(g.t, "the client of "+n.id+" gets a message", func() bool { return c.received.Load() > before })
	}
	g.isHealthy(len(g.nodes) + len(g.gateways))
}

func (g *scalingGroup) freeHost() string {
	free := slices.DeleteFunc(slices.Clone(g.pool), func(host string) bool {
		return slices.ContainsFunc(g.gateways, func(n *node) bool { return n.id == host })
	})
	return free[g.random.IntN(len(free))]
}

// choose returns distinct running gateways.
func (g *scalingGroup) choose(count int, purpose string) (chosen []*node) {
	for _, i := range g.random.Perm(len(g.gateways))[:count] {
		g.t.Log(purpose, g.gateways[i].id)
		chosen = append(chosen, g.gateways[i])
	}
	return chosen
}

// end signals a gateway's process, which an upgrade may have replaced, and waits for its exit.
func (g *scalingGroup) end(n *node, signal syscall.Signal) {
	signalled := map[string]bool{}
	testlan.Eventually(g.t, "the gateway on "+n.id+" exits", func() bool {
		out, _ := exec.Command("ip", "netns", "pids", n.id).Output()
		for pid := range strings.FieldsSeq(string(out)) {
			if number, err := strconv.Atoi(pid); err == nil && !signalled[pid] {
				_ = syscall.Kill(number, signal)
				signalled[pid] = true
			}
		}
		return len(out) == 0
	})
	g.gateways = slices.DeleteFunc(g.gateways, func(other *node) bool { return other == n })
}

func (g *scalingGroup) start() {
	n := g.launch(g.token, []string{g.freeHost()})[0]
	traffic := startStoringAs(g.test, n, fmt.Sprint(len(g.traffic), "-"))
	traffic.advance("the new gateway on " + n.id)
	g.gateways = append(g.gateways, n)
	g.traffic = append(g.traffic, traffic)
}

// scaleDuring adds a gateway and stops another while a command runs, which must succeed.
func (g *scalingGroup) scaleDuring(args ...string) {
	var command sync.WaitGroup
	defer command.Wait()
	command.Go(func() {
		if out, err := g.try("", args...); err != nil {
			g.t.Errorf("pushctl %v: %v\n%s", args, err, out)
		}
	})
	old := g.choose(1, "stop")[0]
	g.start()
	g.end(old, syscall.SIGTERM)
	command.Wait()
	g.settle()
}

func (g *scalingGroup) kill() {
	g.end(g.choose(1, "kill")[0], syscall.SIGKILL)
	g.start()
}

// cutOff separates two gateways from all other nodes, but not from each other or their clients.
func (g *scalingGroup) cutOff() {
	island := g.choose(2, "cut off")
	eachLink := func(change func(from, to string)) {
		for _, outside := range slices.Concat(g.nodes, g.gateways) {
			for _, inside := range island {
				if !slices.Contains(island, outside) {
					change(inside.id, outside.id)
					change(outside.id, inside.id)
				}
			}
		}
	}
	eachLink(g.lan.Cut)
	g.awaitEvacuation(island)
	eachLink(g.lan.Join)
}

func (g *scalingGroup) awaitEvacuation(gateways []*node) {
	for _, n := range gateways {
		c := g.clients[n.id]
		testlan.Eventually(g.t, n.id+" is not ready, and has sent its client away", func() bool { return !c.hostIsReady() && !c.connected.Load() })
	}
}

func (g *scalingGroup) readdress() {
	n, to := g.choose(1, "readdress")[0], g.freeHost()
	// A new gateway that is killed just after it has got its knobs takes them for the cause, and reverts them.
	testlan.Eventually(g.t, "the knobs of "+n.id+" are past their probation", func() bool {
		saved, err := os.ReadFile(n.state + "/var/lib/pushd/knobs.json")
		return err == nil && !strings.Contains(string(saved), "young_ms")
	})
	g.end(n, syscall.SIGKILL)
	g.gateways = append(g.gateways, g.bootRoot(to, n.state))
}

func (g *scalingGroup) swapAddresses() {
	pair := g.choose(2, "swap the address of")
	for _, n := range pair {
		g.end(n, syscall.SIGTERM)
	}
	g.gateways = append(g.gateways, g.bootRoot(pair[1].id, pair[0].state), g.bootRoot(pair[0].id, pair[1].state))
}

// clone boots a copy of a running gateway's disk. It must stop, and become another gateway by the template's command.
func (g *scalingGroup) clone() {
	original, host, root := g.choose(1, "clone")[0], g.freeHost(), testlan.ShortDir(g.t)
	// cp fails if the gateway renames a file meanwhile.
	const script = `cp -a "$0"/etc "$0"/var "$1"; sed -i "s|$0|$1|" "$1"/etc/*/*.toml`
	testlan.Eventually(g.t, "the disk is copied", func() bool { return exec.Command("sh", "-ec", script, original.state, root).Run() == nil })
	clone := g.bootRoot(host, root)
	testlan.Eventually(g.t, "the copy stops", func() bool { return !clone.proc.Running() && clone.proc.Logged("is a copy of a host") })
	g.do(host, "join", g.token, "--root", root)
	g.gateways = append(g.gateways, g.bootRoot(host, root))
}

// restore replaces the members by one host at the first one's address, while the gateways keep running.
func (g *scalingGroup) restore() {
	g.endSuccessors("n1", "n2", "n3")
	first := g.nodes[0]
	g.nodes = g.nodes[:1]
	g.config = "restored"
	lost := first.state + ".lost"
	if err := os.Rename(first.state, lost); err != nil {
		g.t.Fatal(err)
	}
	files, _ := filepath.Glob(lost + "/var/backups/pushfleet/*")
	args := []string{"init", "--name", "n1", "--root", first.state, "--restore", files[0], "--passphrase-file", lost + "/etc/pushd/backup-passphrase"}
	g.refused("start these programs", "n1", args...)
	g.boot(first, "n1")
	keeper := first.state + "/run/keeper/keeper.sock"
	g.says("leader_id", "--keeper", keeper, "keeper", "status", "-o", "json")
	g.do("n1", args...)
	g.awaitEvacuation(g.gateways)

	g.says("no further gateway can join", "status", "-o", "json")
	metrics, err := exec.Command("curl", "-sS", "--noproxy", "*", "--unix-socket", keeper, "http://localhost/metrics").CombinedOutput()
	if !strings.Contains(string(metrics), "\nkeeper_gateway_token_expires_timestamp_seconds 0\n") {
		g.t.Errorf("the metrics raise no ticket: %v\n%s", err, metrics)
	}
	g.refused("pushctl invite", g.freeHost(), "join", g.token, "--root", testlan.ShortDir(g.t))
	g.token = g.do("", "invite", "--gateway")
	for len(g.gateways) > 0 {
		g.end(g.gateways[0], syscall.SIGTERM)
	}
	g.start()
	g.settle()
}
