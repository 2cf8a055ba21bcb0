//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestRecoverFromSurvivor continues from a host that has missed the last confirmed message.
func TestRecoverFromSurvivor(t *testing.T) {
	j := startJoined(t, []string{"--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=0s"})
	survivor, saved := j.nodes[1], j.home+"/pushctl/fleet/"
	client := j.do("", "token", "--sub", "erin", "--key", saved+"client-tokens.key")
	backEnd := j.do("", "keeper", "tokens", "add", "shop", "--role", "publish")
	oldCA := j.home + "/old-ca.pem"
	if err := os.WriteFile(oldCA, []byte(survivor.read(saved+"ca.pem")), 0o600); err != nil {
		t.Fatal(err)
	}
	curl := func(want string, args ...string) (body string) {
		t.Helper()
		testlan.Eventually(t, "the response has "+want, func() bool {
			out, _ := exec.Command("curl", append([]string{"-fs", "--noproxy", "*", "--cacert", oldCA}, args...)...).Output()
			body = string(out)
			return strings.Contains(body, want)
		})
		return body
	}
	publish := func() {
		curl("delivered", "-H", "Authorization: Bearer "+backEnd, "https://"+j.lan.Addr("n2")+":7403/v1/send", "-d", `{"user":"bob","data":1}`)
	}
	onDisk := func(dir string) bool { // in a stream, not only in a Raft log
		return exec.Command("grep", "-rq", "--exclude-dir=$SYS", "replicated-message", dir).Run() == nil
	}
	testlan.Eventually(t, "the survivor's keeper has the tokens", func() bool {
		out, _ := j.try("n2", "backup", "--root", survivor.state) // it refuses a keeper that is behind
		return strings.Contains(out, " written")
	})
	testlan.Eventually(t, "three hosts store a message", func() bool { return stores(t, survivor, "replicated-message") })
	testlan.Eventually(t, "the survivor has it", func() bool { return onDisk(survivor.state + "/var/lib/pushd/inbox") })
	args := []string{"recover", "--root", survivor.state}
	j.refused("still responds", "n2", args...)
	j.powerOff(survivor)
	testlan.Eventually(t, "two hosts store a message", func() bool { return stores(t, j.nodes[0], "missed") })
	j.powerOff(j.nodes[0])
	j.refused("still responds", "n2", args...)
	j.powerOff(j.nodes[2])

	j.killAt(survivor.state+journal+".new", "n2", args...)
	traced := *j
	traced.wrapper = []string{"strace", "-f", "-o", "/dev/null", "-P", survivor.state + "/var/lib/pushd/inbox", "-e", "inject=mkdirat:signal=KILL"}
	traced.refused("extract-replica failed", "n2", args...) // just after the replica was moved
	j.refused("start these programs", "n2", args...)
	if text := survivor.read(j.home + "/pushctl/config.toml"); strings.Count(text, ":7410") != 1 || !strings.Contains(text, j.lan.Addr("n2")) {
		t.Errorf("the context does not have only the surviving keeper:\n%s", text)
	}
	j.refused("recovery has not finished", "n2", "backup", "--root", survivor.state)
	j.boot(survivor, "n2")
	j.says("restore has not finished", "--node", survivor.socket, "status", "-o", "json")
	j.says("n2", "nodes")
	if err := os.Remove(survivor.state + "/etc/pushd/backup-passphrase"); err != nil { // as on a host of release 0.3.0
		t.Fatal(err)
	}
	j.killAtSteps(3, survivor.state, "n2", args...)                            // the admin token, the upload and the store
	j.killAt(survivor.state+"/etc/pushd/backup-passphrase.new", "n2", args...) // after the restore
	if out := j.do("n2", args...); !strings.Contains(out, "Messages after ") {
		t.Errorf("the output does not say what may be missing:\n%s", out)
	}
	j.do("n2", args...)
	kept, _ := filepath.Glob(survivor.state + "/var/lib/pushd/aside/recovered-*/inbox")
	if len(kept) != 1 || !onDisk(kept[0]) {
		t.Errorf("the old replica was not kept: %v", kept)
	}
	testlan.Eventually(t, "the lost hosts are locked out", func() bool {
		var trust keeperapi.Trust
		out, _ := j.try("", "trust", "-o", "json")
		return json.Unmarshal([]byte(out), &trust) == nil && len(trust.Removed) == 2 &&
			trust.CA.Phase == keeperapi.RotationDone && trust.Secret.Phase == keeperapi.RotationDone
	})
	publish()
	receives := func(n *node) {
		t.Helper()
		if body := curl("replicated-message", n.addr+"/connect?poll=5&token="+client); !strings.Contains(body, `"gap"`) {
			t.Errorf("%s gives no gap for the missed message: %s", n.id, body)
		}
	}
	receives(survivor)

	j.lostHostsReturn(j.nodes[0], j.nodes[2])
	lost := j.nodes[2]
	j.refused("was replaced", "n3", "recover", "--root", lost.state)
	rejoin := []string{"join", j.invite(), "--name", "n3", "--root", lost.state}
	j.killAt(lost.state+"/etc/keeper/keeper.toml", "n3", rejoin...) // after the data was set aside
	j.do("n3", rejoin...)
	kept, _ = filepath.Glob(lost.state + "/var/lib/pushd/aside/replaced-*/inbox")
	if len(kept) != 1 || !onDisk(kept[0]) {
		t.Errorf("the replica of the replaced host was not kept: %v", kept)
	}
	j.boot(lost, "n3")
	fresh := j.setUp("n4", "join", j.invite())
	j.voters()
	receives(fresh)
	receives(lost)
	testlan.Eventually(t, "a new host stores a message", func() bool { return stores(t, fresh, "later") })
}

func TestLostHostsReturnDuringRecovery(t *testing.T) {
	j := startJoined(t, []string{"--knob", "inbox.bytes_max=64MB", "--knob", "drain.window=0s"})
	survivor, lost := j.nodes[1], []*node{j.nodes[0], j.nodes[2]}
	testlan.Eventually(t, "three hosts store a message", func() bool { return stores(t, survivor, "replicated-message") })
	testlan.Eventually(t, "the survivor has it", func() bool {
		return exec.Command("grep", "-rq", "--exclude-dir=$SYS", "replicated-message", survivor.state+"/var/lib/pushd/inbox").Run() == nil
	})
	for _, n := range j.nodes {
		j.powerOff(n)
	}
	args := []string{"recover", "--root", survivor.state}
	j.refused("start these programs", "n2", args...)
	for _, group := range [][]*node{lost, {survivor}} {
		for _, n := range group {
			j.boot(n, n.id)
		}
		for _, n := range group {
			testlan.Eventually(t, n.id+" follows a keeper", func() bool { s := n.stats(); return s != nil && s.Follow.Connected })
		}
	}
	for _, n := range lost {
		testlan.Eventually(t, n.id+" exits before the recovery continues", func() bool { return !n.proc.Running() })
	}
	if out := j.do("n2", args...); strings.Contains(out, "recovered: 0") || !strings.Contains(out, "a lost host returned") {
		t.Errorf("no message was recovered, or the warning is missing:\n%s", out)
	}
	testlan.Eventually(t, "the survivor stores a message", func() bool { return stores(t, survivor, "later") })
	j.delivers(survivor, "replicated-message")
	if survivor.proc.Logged("the store grows") {
		t.Error("the store grew onto the lost hosts")
	}
}

// lostHostsReturn starts the replaced hosts, which must stop: first when they reach the survivor n2, and then on their own.
func (j *joined) lostHostsReturn(lost ...*node) {
	stops := func(n *node) {
		for _, p := range []*testlan.Process{n.proc, j.keepers[n]} {
			testlan.Eventually(j.t, n.id+" exits, and says how to rejoin", func() bool { return p.Logged("was replaced", "pushctl join") && !p.Running() })
		}
	}
	for _, n := range lost {
		j.lan.Cut(n.id, "n2")
		j.boot(n, n.id)
	}
	for _, n := range lost {
		testlan.Eventually(j.t, n.id+" runs", func() bool { return n.stats() != nil })
		j.lan.Join(n.id, "n2")
	}
	for _, n := range lost {
		stops(n)
	}
	j.lan.Cut(lost[0].id, "n2")
	j.boot(lost[0], lost[0].id)
	stops(lost[0])
}
