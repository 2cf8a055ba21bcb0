//go:build e2e && long

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/keeperapi"
	"github.com/pushfleet/pushfleet/internal/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
	"github.com/pushfleet/pushfleet/internal/testsupport/testrelease"
)

const (
	queueKnob, oldQueueKnob = "loop.queue_items_max", "inbox.items_max"
	waitKnob, oldWaitKnob   = "publish.queue_wait", "publish.inbox_wait"
)

// mixedFleet starts one keeper, a node of this build and a node of release 0.2.0.
// An empty program means the keeper of this build.
func mixedFleet(t *testing.T, program string) (*keepers, []*node) {
	t.Helper()
	k := newKeepers(t, testlan.New(t), 1)
	k.all[0].program = program
	k.start()
	current, old := newNode(t, k, "n1"), newNode(t, k, "n2")
	current.args = append(current.args, "--knob", waitKnob+"=3s")
	current.run()
	old.proc = testlan.Launch(t, old.id, append([]string{filepath.Join(testrelease.Programs(t, testrelease.V020), "pushd")}, old.args...)...)
	follow(t, k.client(testlan.Patience), 2)
	return k, []*node{current, old}
}

func allHold(t *testing.T, nodes []*node, name, value string) {
	t.Helper()
	testlan.Eventually(t, "every node has "+name+"="+value, func() bool { return all(nodes, name, value) })
}

func TestRenamedKnobsInPushctl(t *testing.T) {
	for name, program := range map[string]string{"current keeper": "", "released keeper": filepath.Join(testrelease.Programs(t, testrelease.V020), "keeper")} {
		t.Run(name, func(t *testing.T) {
			k, nodes := mixedFleet(t, program)
			f := func(args, want string) {
				t.Helper()
				if out, exit := pushctl(t, k, "n1", strings.Fields(args)...); exit != 0 || !strings.Contains(out, want) {
					t.Fatalf("pushctl %s: exit %d, want %q in:\n%s", args, exit, want, out)
				}
			}
			allHold(t, nodes[:1], oldWaitKnob, "3s")
			f("knob set "+queueKnob+" 2048 --wait 1m", queueKnob)
			allHold(t, nodes, oldQueueKnob, "2048")
			f("knob set "+oldQueueKnob+"=4096 --wait 1m", queueKnob)
			allHold(t, nodes, oldQueueKnob, "4096")
			for _, name := range []string{queueKnob, oldQueueKnob} {
				f("knob list "+name, queueKnob)
				f("knob list -o json "+name, `"name": "`+oldQueueKnob+`"`)
				f("knob get "+name, queueKnob+" = 4,096")
				f("knob get --local --node "+nodes[1].admin+" "+name, queueKnob+" = 4096")
				f("knob explain --node n2 "+name, "4,096")
				f("knob history "+name, "2048")
			}
			f("knob freeze "+queueKnob+" --why test", "frozen")
			f("knob freezes -o json", oldQueueKnob)
			f("knob thaw "+queueKnob, "thawed")
			f("knob export", oldQueueKnob+" = 4096")

			file := filepath.Join(t.TempDir(), "knobs.toml")
			if err := os.WriteFile(file, []byte("[fleet]\n"+queueKnob+" = 4096\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			f("knob import --prune "+file, "nothing to change")
			f("knob unset "+queueKnob+" --wait 1m", queueKnob)
			allHold(t, nodes, oldQueueKnob, "262144")
		})
	}
}

func TestRenamedKnobsInTheAPIs(t *testing.T) {
	k, nodes := mixedFleet(t, "")
	c := k.client(testlan.Patience)
	first := must(t, c, set(keeperapi.Fleet, queueKnob, "2048"))
	must(t, c, set(keeperapi.Fleet, oldQueueKnob, "4096"))
	allHold(t, nodes, oldQueueKnob, "4096")
	if _, err := c.Rollback(t.Context(), keeperapi.RollbackRequest{Rollback: keeperapi.Rollback{To: first.Revision, Knobs: []string{queueKnob}}}); err != nil {
		t.Fatal(err)
	}
	allHold(t, nodes, oldQueueKnob, "2048")

	if info, err := c.Knob(t.Context(), queueKnob, keeperapi.Read{}); err != nil || info.Name != oldQueueKnob {
		t.Errorf("knob: %+v, %v", info, err)
	}
	if h, err := c.History(t.Context(), queueKnob, keeperapi.Read{}); err != nil || len(h.Changes) != 3 {
		t.Errorf("history: %+v, %v", h, err)
	}
	if x, err := c.Explain(t.Context(), queueKnob, "n2", keeperapi.Read{}); err != nil || x.Knob != oldQueueKnob {
		t.Errorf("explain: %+v, %v", x, err)
	}
	if _, err := c.Knob(t.Context(), "loop.queue_item_max", keeperapi.Read{}); err == nil || !strings.Contains(err.Error(), "did you mean "+queueKnob) {
		t.Errorf("a misspelled name: %v", err)
	}
	if _, err := c.Txn(t.Context(), set(keeperapi.Fleet, queueKnob, "2048", oldQueueKnob, "4096")); code(err) != keeperapi.CodeMalformed {
		t.Errorf("both names in one transaction: %v", err)
	}
	if _, err := c.Freeze(t.Context(), keeperapi.FreezeRequest{FreezeSet: keeperapi.FreezeSet{Knob: queueKnob}, Ask: keeperapi.Ask{Why: "test"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Txn(t.Context(), set(keeperapi.Fleet, oldQueueKnob, "4096")); code(err) != keeperapi.CodeFrozen {
		t.Errorf("a knob that is frozen under its other name: %v", err)
	}

	n := nodes[0]
	patient := pushdapi.New(n.admin, pushdapi.Options{Timeout: testlan.Patience})
	defer patient.Close()
	if change, err := patient.SetKnob(t.Context(), waitKnob, pushdapi.KnobSet{Value: "4s"}); err != nil || change.Name != oldWaitKnob {
		t.Errorf("admin API: %+v, %v", change, err)
	}
	allHold(t, nodes[:1], waitKnob, "4s")

	// Without a keeper, the node starts from its last known good values.
	n.proc.Term(t)
	k.all[0].proc.Term(t)
	n.run()
	allHold(t, nodes[:1], queueKnob, "2048")
}
