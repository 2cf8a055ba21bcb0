//go:build e2e && long

package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// succeeds repeats pushctl until it succeeds, and returns its output.
func (j *joined) succeeds(args ...string) (out string) {
	j.t.Helper()
	testlan.Eventually(j.t, "pushctl "+strings.Join(args, " ")+" succeeds", func() bool {
		var err error
		out, err = j.try("", args...)
		return err == nil
	})
	return out
}

// TestReplaceAllHostsByAddingFirst has a spare take over from each running host.
func TestReplaceAllHostsByAddingFirst(t *testing.T) {
	replaceAllHosts(t, func(j *joined, old *node, host string) *node {
		fresh := j.setUp(host, "join", j.invite())
		j.says("spare: "+host, "status", "-o", "json")
		forwarded := func() bool {
			s := fresh.stats()
			return s != nil && s.Inbox != nil && s.Inbox.Forwarder != ""
		}
		testlan.Eventually(t, "the spare is a gateway", forwarded)
		j.removes(old.id, "moved its keeper to "+host)
		j.powerOff(old)
		testlan.Eventually(t, "the spare has become a store node", func() bool { return !forwarded() && stores(t, fresh, host) })
		return fresh
	})
}

// TestReplaceAllHostsByRemovingFirst goes through two hosts each time.
func TestReplaceAllHostsByRemovingFirst(t *testing.T) {
	replaceAllHosts(t, func(j *joined, old *node, host string) *node {
		j.removes(old.id, "from 3 copies to 2")
		j.powerOff(old)
		j.says("no loss of a host is safe", "status", "-o", "json")
		return j.setUp(host, "join", j.invite())
	})
}

// TestReplaceAllHostsAfterTheyDie has a spare take over from each host that is already lost.
func TestReplaceAllHostsAfterTheyDie(t *testing.T) {
	replaceAllHosts(t, func(j *joined, old *node, host string) *node {
		fresh := j.setUp(host, "join", j.invite())
		j.says("spare: "+host, "status", "-o", "json")
		j.powerOff(old)
		j.removes(old.id, "moves to "+host)
		return fresh
	})
}

// replaceAllHosts replaces three hosts one by one under stored traffic, and then lets each new host fail in turn.
func replaceAllHosts(t *testing.T, replace func(j *joined, old *node, host string) *node) {
	j := startJoined(t, rolesFlags())
	operator := j.do("", "invite", "--operator", "admin")
	j.config = "operator" // the removal of n1 revokes the token of init
	j.do("", "join", operator)
	j.lan.Host("n5")
	j.lan.Host("n6")
	var all []*storing
	during := func(i int, change func()) {
		traffic := startStoringAs(t, j.nodes[(i+1)%3], string(rune('a'+len(all))))
		traffic.advance("three hosts")
		change()
		j.voters()
		j.says("the loss of any one host", "status", "-o", "json")
		traffic.advance("three hosts again")
		traffic.stop()
		all = append(all, traffic)
	}
	for i, host := range []string{"n4", "n5", "n6"} {
		during(i, func() { j.nodes[i] = replace(j, j.nodes[i], host) })
	}
	for i, n := range j.nodes {
		during(i, func() {
			j.powerOff(n)
			testlan.Eventually(t, "a message is stored without "+n.id, func() bool { return stores(t, j.nodes[(i+2)%3], n.id) })
			j.invite() // the keepers commit
			j.boot(n, n.id)
		})
	}
	for _, traffic := range all {
		traffic.check(j.nodes[0])
	}
	j.do("n6", "backup", "--root", j.nodes[2].state) // with the fleet's passphrase, which a spare gets with its keeper
}

// TestRecoverWithSpares loses two of five hosts, which were keepers. The spares take over after the recovery.
func TestRecoverWithSpares(t *testing.T) {
	j := startJoined(t, rolesFlags())
	j.lan.Host("n5")
	spare := j.setUp("n4", "join", j.invite())
	j.setUp("n5", "join", j.invite())
	j.says("spare: n4, n5", "status", "-o", "json")
	survivor := j.nodes[0]
	traffic := startStoring(t, spare)
	traffic.advance("five hosts")
	j.powerOff(j.nodes[1])
	traffic.advance("two replicas")
	traffic.stop()
	j.powerOff(j.nodes[2])
	j.powerOff(survivor)
	j.refused("start these programs", "n1", "recover", "--root", survivor.state)
	j.boot(survivor, "n1")
	j.says("leader_id", "--keeper", survivor.state+"/run/keeper/keeper.sock", "keeper", "status", "-o", "json")
	j.do("n1", "recover", "--root", survivor.state)
	j.says("the loss of any one host", "status", "-o", "json")
	traffic.check(spare)
}

// TestRecoverOnALeavingHost loses the other two hosts while the last one is leaving.
func TestRecoverOnALeavingHost(t *testing.T) {
	j := startJoined(t, rolesFlags())
	survivor := j.nodes[0]
	socket := survivor.state + "/run/keeper/keeper.sock"
	traffic := startStoring(t, survivor)
	traffic.advance("three hosts")
	traffic.stop()
	keepers := keeperapi.NewClient([]string{socket}, keeperapi.ClientOptions{})
	defer keepers.Close()
	if _, err := keepers.HandOver(t.Context(), "n1", keeperapi.HandOverRequest{}, false); err != nil {
		t.Fatal(err)
	}
	j.says("leaving", "nodes")
	for _, n := range j.nodes {
		j.powerOff(n)
	}
	j.refused("start these programs", "n1", "recover", "--root", survivor.state)
	j.boot(survivor, "n1")
	j.says("leader_id", "--keeper", socket, "keeper", "status", "-o", "json")
	j.do("n1", "recover", "--root", survivor.state)
	traffic.check(survivor)
}

// disturbRemoval removes a host, and calls disturb when pushctl reports a step. It returns the progress and errors.
func (j *joined) disturbRemoval(host, step string, disturb func(pushctl *os.Process)) (said string, err error) {
	cmd := exec.CommandContext(j.t.Context(), j.program("pushctl"), "--timeout", "30s", "nodes", "remove", host)
	cmd.Env = append(os.Environ(), "HOME="+j.home, "XDG_CONFIG_HOME="+filepath.Join(j.home, j.config))
	stderr, err := cmd.StderrPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		j.t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if said += lines.Text() + "\n"; strings.Contains(lines.Text(), step) {
			disturb(cmd.Process)
		}
	}
	return said, cmd.Wait()
}

// TestSpareDiesDuringRemoval loses the spare while it copies the store. The leaving host stays until it is back.
func TestSpareDiesDuringRemoval(t *testing.T) {
	j := startJoined(t, rolesFlags())
	spare := j.setUp("n4", "join", j.invite())
	j.says("spare: n4", "status", "-o", "json")
	traffic := startStoring(t, j.nodes[0])
	traffic.advance("four hosts")
	blockReplicaPort := func(verb string) { // otherwise the copy can finish before pushctl has reported it
		for _, direction := range []string{"sport", "dport"} {
			j.lan.IP("-n", "n4", "rule", verb, "ipproto", "tcp", direction, "7406", "blackhole")
		}
	}
	blockReplicaPort("add")
	said, err := j.disturbRemoval("n3", "is copying", func(*os.Process) { j.powerOff(spare) })
	blockReplicaPort("del")
	if err == nil || !strings.Contains(said, "so n3 must stay") {
		t.Fatalf("the removal succeeds, or says %q", said)
	}
	j.boot(spare, "n4")
	j.succeeds("nodes", "remove", "n3")
	j.says("the loss of any one host", "status", "-o", "json")
	traffic.advance("three hosts again")
	traffic.check(spare)
}

// TestInterruptedRemoval interrupts a removal while the spare takes over. The keepers finish it, and a repetition
// changes nothing.
func TestInterruptedRemoval(t *testing.T) {
	j := startJoined(t, rolesFlags())
	j.setUp("n4", "join", j.invite())
	j.says("spare: n4", "status", "-o", "json")
	said, err := j.disturbRemoval("n3", "n4 is ", func(pushctl *os.Process) {
		_ = pushctl.Signal(os.Interrupt) // the check below fails without it
	})
	if err == nil || !strings.Contains(said, "the keepers go on with it") {
		t.Fatalf("the interrupted command succeeds, or says %q", said)
	}
	j.says("n3 is leaving the fleet", "status", "-o", "json")
	j.stopsAsRemoved(j.nodes[2])
	j.isSafe(3)
	j.says("to remove n3", "keeper", "audit", "-o", "json")
	if out := j.succeeds("nodes", "remove", "n3"); strings.Contains(out, "the next host that joins") {
		t.Errorf("the spare has both roles, but the removal says %q", out)
	}
	j.voters()
	secret := func() keeperapi.Rotation {
		var trust keeperapi.Trust
		if err := json.Unmarshal([]byte(j.succeeds("trust", "-o", "json")), &trust); err != nil {
			t.Fatal(err)
		}
		return trust.Secret
	}
	before := secret()
	j.succeeds("nodes", "remove", "n3")
	if after := secret(); !reflect.DeepEqual(before, after) {
		t.Errorf("the repeated removal has rotated the secret: %+v, then %+v", before, after)
	}
}

// TestOverlappingRemovals removes two members at once, one of which leads the keepers.
func TestOverlappingRemovals(t *testing.T) {
	j, spares := withSpares(t, "n4", "n5")
	j.succeeds("keeper", "transfer", "n2")
	traffic := startStoring(t, j.nodes[0])
	var removals sync.WaitGroup
	for _, n := range j.nodes[1:] {
		removals.Go(func() {
			if out, err := j.try("", "nodes", "remove", n.id); err != nil {
				t.Errorf("the removal of %s: %v\n%s", n.id, err, out)
			}
		})
	}
	removals.Wait()
	traffic.advance("two new members")
	j.isSafe(3)
	traffic.check(spares[1])
}

// TestCancelledRemoval keeps a host whose successor has died.
func TestCancelledRemoval(t *testing.T) {
	j, spares := withSpares(t, "n4")
	j.refused("no leaving host", "", "nodes", "remove", "n3", "--cancel")
	said, err := j.disturbRemoval("n3", "is starting its keeper", func(*os.Process) { j.powerOff(spares[0]) })
	if err == nil || !strings.Contains(said, "pushctl nodes remove n3 --cancel") {
		t.Fatalf("the removal succeeds, or says %q", said)
	}
	j.do("", "nodes", "remove", "n3", "--cancel")
	j.voters()
	j.isSafe(3)
}

func TestCancelledRemovalWithARunningSuccessor(t *testing.T) {
	j, spares := withSpares(t, "n4")
	said, err := j.disturbRemoval("n3", "is starting its keeper", func(*os.Process) {
		j.keepers[spares[0]].Pause() // so that the removal cannot finish first
		defer j.keepers[spares[0]].Resume()
		j.do("", "nodes", "remove", "n3", "--cancel")
	})
	if err == nil || !strings.Contains(said, "cancelled") {
		t.Fatalf("the removal succeeds, or says %q", said)
	}
	j.voters()
	j.isSafe(3)
}

// TestCopiedDisk boots a copy of a running host, gives the copy another address, and then reuses the host's name.
func TestCopiedDisk(t *testing.T) {
	j := startJoined(t, rolesFlags())
	original, root := j.nodes[2], j.home+"/copy"
	j.powerOff(original)
	script := `cp -a "$0" "$1"; sed -i "s|$0|$1|" "$1"/etc/*/*.toml; rm -f "$1"/run/*/*.sock`
	if out, err := exec.Command("sh", "-ec", script, original.state, root).CombinedOutput(); err != nil {
		t.Fatal(err, string(out))
	}
	j.boot(original, "n3")
	j.voters()
	stops := func(clone *node) {
		t.Helper()
		testlan.Eventually(t, "the node and the keeper of the copy stop", func() bool {
			return clone.proc.Logged("the node must not run") && j.keepers[clone].Logged("the keeper must not run")
		})
		if !clone.proc.Logged("is a copy of a host") || !j.keepers[clone].Logged("is a copy of a host") {
			t.Error("the copy does not say why it stops")
		}
		j.powerOff(clone)
	}
	stops(j.bootRoot("n4", root))
	for _, program := range []string{"pushd", "keeper"} {
		if err := os.Remove(root + "/var/lib/" + program + "/identity/replaced"); err != nil {
			t.Fatal(err)
		}
	}
	address := j.lan.Addr("n4")
	j.refused("with this host's keys", "n4", "readdress", address, "--root", root)
	j.do("n4", "readdress", address, "--root", root, "--force")
	clone := j.bootRoot("n4", root)
	traffic := startStoring(t, original)
	for _, leader := range []string{"n2", "n3", "n1", "n2"} { // the original loses its session each time
		j.succeeds("keeper", "transfer", leader)
		traffic.advance("the leader " + leader)
	}
	stops(clone)
	for _, list := range [][]string{{"trust"}, {"keeper", "status"}, {"nodes"}} {
		if out := j.succeeds(append(list, "-o", "json")...); strings.Contains(out, address) {
			t.Errorf("pushctl %s has the address of the copy: %s", list, out)
		}
	}
	traffic.stop()

	j.powerOff(original)
	j.removes("n3", "from 3 copies to 2")
	j.setUp("n4", "join", j.invite(), "--name", "n3")
	j.voters()
	j.boot(original, "n3")
	j.stopsAsRemoved(original)
	traffic.check(j.nodes[0])
}

// TestRestoreOfTwoRegions follows the guide on shards, loses all hosts, and runs only the commands that the restore prints.
func TestRestoreOfTwoRegions(t *testing.T) {
	j := newJoined(t, rolesFlags())
	us := j.setUp("n1", "init", "--region", "us")
	eu := j.setUp("n2", "join", j.invite(), "--shard", "eu-1", "--region", "eu")
	j.succeeds("shards", "add", "eu-1")
	j.refused("no node is in the region", "", "shards", "place", "eu:", "--shard", "eu-1", "--region", "asia", "--dry-run")
	if out := j.do("", "shards", "place", "eu:", "--region", "eu", "--dry-run"); !strings.Contains(out, "can never move again") || strings.Contains(j.do("", "shards"), "eu:") {
		t.Errorf("the dry run says %q, or has placed the prefix", out)
	}
	j.do("", "shards", "place", "eu:", "--region", "eu")
	j.do("", "shards", "place", "us:", "--region", "us")
	j.do("", "keeper", "tokens", "add", "backend", "--role", "publish")
	var all []*storing
	for _, prefix := range []string{"eu:", "us:", ""} {
		traffic := startStoringAs(t, us, prefix)
		traffic.advance("the prefix " + prefix)
		traffic.stop()
		all = append(all, traffic)
	}
	file, root := j.home+"/fleet.age", j.home+"/restored"
	j.do("n2", "backup", file, "--root", eu.state)
	j.powerOff(us)
	j.powerOff(eu)

	restore := []string{"init", "--name", "n3", "--root", root, "--restore", file, "--passphrase-file", us.state + "/etc/pushd/backup-passphrase"}
	j.refused("start these programs", "n3", restore...)
	first := j.bootRoot("n3", root)
	var join []string
	testlan.Eventually(t, "the restore prints a command for the shard", func() bool {
		out, _ := j.try("n3", restore...)
		join = strings.Fields(regexp.MustCompile(`join pf1.*`).FindString(out))
		return len(join) > 0
	})
	if s := first.stats(); s == nil || s.Ready() || !slices.Equal(join[2:], []string{"--shard", "eu-1", "--region", "eu"}) {
		t.Errorf("the restore prints %v, or its host is ready without the shard", join[2:])
	}
	second := j.setUp("n4", join...)
	testlan.Eventually(t, "the restore finishes", func() bool {
		out, err := j.try("n3", restore...)
		t.Log(out)
		return err == nil
	})
	for _, traffic := range all {
		traffic.check(second)
	}
	if out := j.do("", "shards"); !regexp.MustCompile(`(?s)main +us +n3.*eu-1 +eu +n4`).MatchString(out) {
		t.Errorf("the shards are\n%s", out)
	}

	j.lan.Host("n5")
	j.lan.Host("n6")
	for _, host := range []string{"n5", "n6"} {
		j.setUp(host, "join", j.invite(), "--shard", "eu-1", "--region", "eu")
	}
	j.says("4 of 4 replicas in sync", "status", "-o", "json")
	all[0].check(second)
}

// TestRestoreIntoRunningFleet backs up a fleet that was set up by hand, and restores its tokens and its lost store.
func TestRestoreIntoRunningFleet(t *testing.T) {
	f := startStores(t)
	run := func(says string, args ...string) {
		f.pushctl(says, append([]string{"--keeper", f.keepers.Configs[0].Socket}, args...)...)
	}
	dir := t.TempDir()
	file, passphrase := filepath.Join(dir, "fleet.age"), filepath.Join(dir, "passphrase")
	if err := os.WriteFile(passphrase, []byte("sixteen bytes or more"), 0o600); err != nil {
		t.Fatal(err)
	}
	traffic := startStoring(t, f.nodes[3])
	traffic.advance("three replicas")
	traffic.stop()
	run("", "keeper", "tokens", "add", "revoked", "--role", "read")
	run("written", "backup", file, "--passphrase-file", passphrase)
	run("", "keeper", "tokens", "remove", "revoked")
	for _, n := range f.nodes[:3] {
		n.proc.Kill()
		if err := os.RemoveAll(filepath.Join(n.state, "inbox")); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range f.nodes[:3] {
		n.run()
	}
	testlan.Eventually(t, "an empty store works", func() bool {
		r, err := f.nodes[0].api.Send(t.Context(), pushdapi.Send{User: "erin", Class: "stored", Data: []byte("1")})
		return err == nil && r.Stored == 1
	})
	run("stay as they are", "restore", file, "--passphrase-file", passphrase, "--dry-run")
	run("since: revoked", "restore", file, "--passphrase-file", passphrase, "--all", "--dry-run")
	run("restored the backup", "restore", file, "--passphrase-file", passphrase, "--all")
	run("revoked", "keeper", "tokens")
	traffic.check(f.nodes[3])
}

// TestSpareKeepsItsClients checks stored delivery to the clients of a spare while it becomes a store node, and to those
// of a second spare, whose messages the former spare may then forward.
func TestSpareKeepsItsClients(t *testing.T) {
	j := startJoined(t, append(rolesFlags(), "--knob", "groups.open=on"))
	j.lan.Host("n5")
	leaving := j.nodes[2]
	j.nodes = []*node{j.nodes[0], j.nodes[1], j.setUp("n4", "join", j.invite()), j.setUp("n5", "join", j.invite())}
	j.says("spare: n4, n5", "status", "-o", "json")
	j.says("\"state\": \"ok\",\n  \"nodes\": 5", "status", "-o", "json")
	s := newStoredCheck(t, j.fleet, rand.New(rand.NewPCG(testlan.Seed(t), 0)))
	for i := range s.phones {
		s.phones[i].leave()
		s.phones[i].connect(j.nodes[2], 0)
		s.laptops[i].connect(j.nodes[3], 0)
	}
	s.storeForAll(s.groups)
	s.verify("two spares", slices.Concat(s.phones, s.laptops))
	j.removes(leaving.id, "moved its keeper to n4")
	j.voters()
	j.healthy()
	s.storeForAll(s.groups)
	s.verify("the takeover", slices.Concat(s.phones, s.laptops))
}
