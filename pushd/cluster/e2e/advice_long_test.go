//go:build e2e && long

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

// These tests repair a fleet only with the commands that pushctl prints.

// withSpares starts three members, and then some spares.
func withSpares(t *testing.T, names ...string) (j *joined, spares []*node) {
	j = startJoined(t, rolesFlags())
	j.lan.Host("n5")
	for _, name := range names {
		spares = append(spares, j.setUp(name, "join", j.invite()))
	}
	j.says("spare: "+strings.Join(names, ", "), "status", "-o", "json")
	return j, spares
}

// followAdvice waits until a screen has a text, and runs the first command for a node that the screen prints.
func (j *joined) followAdvice(screen, text string) {
	j.t.Helper()
	var out string
	testwait.For(testlan.Patience).Every(200*time.Millisecond).Until(j.t, "pushctl "+screen+" says "+text, func() bool {
		out, _ = j.try("", screen)
		return strings.Contains(strings.Join(strings.Fields(out), " "), text)
	}, func() string { return out })
	j.t.Log(out)
	command := strings.Fields(regexp.MustCompile(`pushctl\s+nodes\s+\w+\s+n\d`).FindString(out))
	if len(command) == 0 {
		j.t.Fatal("the screen has no command")
	}
	j.t.Log(j.do("", command[1:]...))
}

// isSafe waits until the fleet is healthy, and survives the loss of a host.
func (j *joined) isSafe(nodes int) {
	j.t.Helper()
	j.says("the loss of any one host", "status", "-o", "json")
	j.isHealthy(nodes)
}

func TestAdviceForDeadHosts(t *testing.T) {
	j, spares := withSpares(t, "n4", "n5")
	traffic := startStoring(t, j.nodes[0])
	traffic.advance("five hosts")
	traffic.stop()
	j.powerOff(j.nodes[2])
	j.followAdvice("status", "and n4 takes over")
	j.isSafe(4)
	j.powerOff(spares[1])
	j.followAdvice("nodes", "1 dead")
	j.isSafe(3)
	traffic.check(spares[0])
}

// TestAdviceForABlockedRemoval interrupts a removal, whose successor then dies.
func TestAdviceForABlockedRemoval(t *testing.T) {
	j, spares := withSpares(t, "n4", "n5")
	said, err := j.disturbRemoval("n3", "is starting its keeper", func(pushctl *os.Process) {
		j.powerOff(spares[0])
		_ = pushctl.Kill() // the check below fails without it
	})
	if err == nil {
		t.Fatal("the removal has finished:", said)
	}
	j.followAdvice("status", "the removal cannot go on")
	j.stopsAsRemoved(j.nodes[2])
	j.isSafe(3)
}

func TestAdviceForARestore(t *testing.T) {
	j := newJoined(t, rolesFlags())
	old := j.setUp("n1", "init", "--region", "eu")
	traffic := startStoring(t, old)
	traffic.advance("one host")
	traffic.stop()
	file, root := j.home+"/fleet.age", j.home+"/restored"
	j.do("n1", "backup", file, "--root", old.state)
	j.powerOff(old)
	j.config = "restored" // the old context was lost with its host
	restore := []string{"init", "--name", "n2", "--root", root, "--restore", file, "--passphrase-file", old.state + "/etc/pushd/backup-passphrase"}
	j.refused("start these programs", "n2", restore...)
	first := j.bootRoot("n2", root)
	j.says("n2", "--keeper", root+"/run/keeper/keeper.sock", "nodes")
	for i, join := range regexp.MustCompile(`join pf1\.host.*`).FindAllString(j.do("n2", restore...), -1) {
		j.setUp(fmt.Sprint("n", 3+i), strings.Fields(join)...)
	}
	j.isSafe(3)
	traffic.check(first)
	if out := j.do("", "nodes", "-o", "wide"); strings.Count(out, "region=eu") != 3 {
		t.Errorf("not all hosts are in the region:\n%s", out)
	}
}
