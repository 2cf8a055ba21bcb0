//go:build e2e

package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/pushfleet/pushfleet/internal/testsupport/testprogram"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

func upgradeNode(t *testing.T, n *testprogram.Node) (string, error) {
	out, err := n.Command(t.Context(), bin, "--timeout", "1m", "--node", n.AdminSocket(), "upgrade").CombinedOutput()
	return strings.Join(strings.Fields(string(out)), " "), err
}

// sendChunk repeats a chunk until the response has a text.
func sendChunk(n *testprogram.Node, id string, number int, fields, want string) {
	body := fmt.Sprintf(`{"group":"chat","id":%q,"class":"stored","append":true,"chunk":%d,"data":"%d "%s}`, id, number, number, fields)
	last := ""
	n.Eventually(body+" gives "+want, func() bool {
		got := n.Call("POST", "/v1/send", body)
		if got != last {
			n.T.Log(body, "gives", got)
			last = got
		}
		return strings.Contains(got, want) && !strings.Contains(got, "pending")
	})
}

func TestAnswersAndPoliciesWaitForAllNodesAndForbidARollback(t *testing.T) {
	t.Parallel()
	old := testrelease.Programs(t, testrelease.Latest)
	f := newInstallation(t, 3)
	first := f.nodes[0]
	mustUpgrade := func(nodes ...*testprogram.Node) {
		for _, n := range nodes {
			if out, err := upgradeNode(t, n); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			n.Store(`"user":"nobody"`, rand.Text(), "0")
		}
	}
	refusesRollback := func(why string) {
		t.Helper()
		f.install(old)
		defer f.install(bin)
		for _, n := range f.nodes {
			if out, err := upgradeNode(t, n); err == nil || !strings.Contains(out, why) {
				t.Fatalf("the rollback has the result %v\n%s", err, out)
			}
		}
	}
	policy := filepath.Join(t.TempDir(), "groups.toml")
	if err := os.WriteFile(policy, []byte("['board:*']\nretain = 'stored'\nmessages_max = 1000"), 0o600); err != nil {
		t.Fatal(err)
	}
	setPolicy := func() (string, error) {
		out, err := first.Command(t.Context(), bin, "--timeout", "1m", "--keeper", f.keeperArgs[5], "config", "set", "groups", policy, "--wait", "1m").CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), err
	}

	f.install(old)
	mustUpgrade(f.nodes[2])
	f.install(bin)
	sendChunk(first, "a1", 1, "", "too_old")
	if out, err := setPolicy(); err == nil {
		t.Fatalf("a mixed fleet takes the item: %s", out)
	}
	mustUpgrade(f.nodes[2])
	sendChunk(first, "a1", 1, "", "delivered")
	refusesRollback("streamed answers that are open")
	sendChunk(first, "a1", 2, "", "delivered")
	first.Eventually("the item is set", func() bool {
		_, err := setPolicy()
		return err == nil
	})
	first.Call("POST", "/v1/send", `{"group":"board:1","retain":true,"data":"kept"}`)

	mustUpgrade(f.nodes...)
	sendChunk(f.nodes[1], "a1", 3, `,"done":true`, `"seq"`)
	if got := first.Call("GET", "/v1/groups/chat/messages", ""); !strings.Contains(got, `"data":"1 2 3 "`) {
		t.Errorf("after the upgrades, the history is %s", got)
	}
	if out, err := first.Ctl(bin, "group", "--last", "board:1"); err != nil || !strings.Contains(out, "kept") {
		t.Errorf("the last value is %s, %v", out, err)
	}
	if out, err := first.Ctl(bin, "group", "board:1"); err != nil || !strings.Contains(out, `["board:*"]`) {
		t.Errorf("the policy is %s, %v", out, err)
	}
	refusesRollback("ignores the item groups")
}

// The group has no member, so only the entry node and its partner have the chunks.
func TestACrashLosesNoConfirmedChunk(t *testing.T) {
	t.Parallel()
	for victim := range 3 { // the entry node, its partner and the third node
		t.Run(fmt.Sprint(victim), func(t *testing.T) {
			t.Parallel()
			crashDuringAnswers(t, victim)
		})
	}
}

func crashDuringAnswers(t *testing.T, index int) {
	f := newInstallation(t, 3)
	entry, victim, others := f.nodes[0], f.nodes[index], slices.Delete(slices.Clone(f.nodes), index, index+1)
	if out, err := upgradeNode(t, victim); err != nil { // the first process of a node must end without an error
		t.Fatal(out, err)
	}
	for _, n := range f.nodes {
		n.Store(`"user":"nobody"`, rand.Text(), "0")
	}
	for number := 1; number <= 5; number++ {
		for _, id := range []string{"finished", "abandoned"} {
			sendChunk(entry, id, number, "", "delivered")
		}
	}
	v, _ := versionOf(victim)
	if v.Place.PID == 0 || syscall.Kill(v.Place.PID, syscall.SIGKILL) != nil {
		t.Fatal("cannot kill the node")
	}
	others[0].Dial("user=ann&subscribe=chat").Until(`"chunk":5,"data":"1 2 3 4 5 "`)
	sendChunk(others[1], "finished", 5, "", "delivered") // a retry
	sendChunk(others[1], "finished", 6, `,"done":true`, `"seq"`)
	for _, n := range others {
		if out, err := n.Ctl(bin, "knob", "set", "answers.idle_max", "1s", "--local"); err != nil {
			t.Fatal(out, err)
		}
	}
	others[0].Eventually("both answers are stored once", func() bool {
		got := others[0].Call("GET", "/v1/groups/chat/messages", "")
		return strings.Count(got, `"data"`) == 2 && strings.Contains(got, `"data":"1 2 3 4 5 6 "`) && strings.Contains(got, `"incomplete":true,"data":"1 2 3 4 5 "`)
	})
}

func TestAFleetBackupHasPoliciesLastValuesAndAnswers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := func(name, content string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	backup, passphrase := filepath.Join(dir, "fleet.age"), file("passphrase", "a passphrase of some length")
	old := newInstallation(t, 1)
	n := old.nodes[0]
	n.Store(`"user":"nobody"`, rand.Text(), "0")
	n.Eventually("the item is set", func() bool {
		return n.Command(t.Context(), bin, "--keeper", old.keeperArgs[5], "config", "set", "groups", file("groups", "[chat]\nretain = 'stored'\nmessages_max = 500"), "--wait", "1m").Run() == nil
	})
	for range 120 { // the store has the higher limit when the command returns
		n.Store(`"group":"chat"`, rand.Text(), "0")
	}
	n.Call("POST", "/v1/send", `{"group":"chat","retain":true,"data":"kept"}`)
	stream := n.Command(t.Context(), bin, "--node", n.AdminSocket(), "send", "--group", "chat", "--class", "stored", "--stream")
	stream.Stdin = strings.NewReader("piped\ntext")
	if out, err := stream.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	old.mustRun("backup", backup, "--passphrase-file", passphrase)

	fresh := newInstallation(t, 1)
	n = fresh.nodes[0]
	n.Store(`"user":"nobody"`, rand.Text(), "0")
	fresh.mustRun("restore", backup, "--passphrase-file", passphrase, "--all")
	n.Eventually("the history is restored", func() bool {
		got := n.Call("GET", "/v1/groups/chat/messages?n=500", "")
		return strings.Count(got, `"data"`) > 120 && strings.Contains(got, `"piped\ntext"`)
	})
	if got := n.Call("GET", "/v1/groups/chat/last", ""); !strings.Contains(got, "kept") {
		t.Errorf("the last value is %s", got)
	}
	n.Dial("user=ann&subscribe=chat").Until("kept")
	if out, err := n.Ctl(bin, "group"); err != nil || !strings.Contains(out, "chat") {
		t.Errorf("the groups are %s, %v", out, err)
	}
}
